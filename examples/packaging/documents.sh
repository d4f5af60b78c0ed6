#!/bin/sh
# documents.sh DIR: writes the manual, the alert rules and the changelog to DIR, ready to be installed.
# Links into the source tree would be broken in a package. The script therefore copies linked samples and pictures to
# DIR too, and replaces every other such link by plain text that gives the file's path in the source tree.
set -eu
mkdir -p "${1:?usage: documents.sh DIR}/packaging"
out=$(cd "$1" && pwd -P)
cd "$(dirname "$0")/.."
cp -R manual monitoring "$out"
cp packaging/changelog.md "$out/packaging"

for page in manual/*.md manual/*/*.md monitoring/*.md packaging/changelog.md; do
  folder=${page%/*}
  grep -o ']([^)#]\+' "$page" | cut -c3- | grep -v : | sort -u | while read -r target; do
    # `path` is the link's target, relative to the root of the source tree.
    path=$(realpath -ms --relative-to=.. "$folder/$target")
    link="\\[\\([^][]*\\)\\]($target\\(#[^)]*\\)\\{0,1\\})"
    case $path in
      examples/manual/* | examples/monitoring/* | examples/packaging/changelog.md) ;;
      examples/*.toml | examples/*.yaml) cp --parents "${path#examples/}" "$out" ;;
      *.png)
        cp "../$path" "$out/$folder"
        sed -zi "s|$link|[\\1](${path##*/})|g" "$out/$page"
        ;;
      *) sed -zi "s|$link|\\1 (\`$path\` in the source tree)|g" "$out/$page" ;;
    esac
  done
done
