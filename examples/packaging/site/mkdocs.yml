# The site's settings, for MkDocs 1.4 with Material 8 (Debian 12) and MkDocs 1.6 with Material 9 (Debian 13).
# build.py adds the navigation. There is no repo_url, because the theme would then call GitHub's API from every page.
site_name: Azimuth
site_description: The manual of azimuth, a proxy that makes stock Redis and Valkey highly available
use_directory_urls: false # so that the links also work without a web server

theme:
  name: material
  font: false # The theme's own fonts come from Google.
  features: [navigation.sections, navigation.footer]
extra_css: [style.css]

plugins:
  - search:
      separator: '[\s\-.,:=()]+' # With the dot, a search finds a setting without the name of its section.

markdown_extensions:
  - sane_lists
  - pymdownx.highlight
  - pymdownx.superfences: # also allows code blocks inside lists
      custom_fences:
        - {name: console, class: console, format: !!python/name:rendering.console_block ''}
  - rendering:CellLabelsExtension
  - pymdownx.tasklist
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # the same anchors as on GitHub
