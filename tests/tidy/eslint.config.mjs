// lint_test.py copies this file to where the modules are installed, and runs eslint from the repository's root.
import js from '@eslint/js';
import { defineConfig } from 'eslint/config';
import globals from 'globals';

export default defineConfig([
  js.configs.recommended,
  // The status page runs in users' browsers, so it keeps to ES2022. lint_test.py gives tsc the same limit.
  { files: ['**/*.js'], languageOptions: { ecmaVersion: 2022, globals: globals.browser } },
  { files: ['**/*.mjs'], languageOptions: { globals: globals.nodeBuiltin } },
]);
