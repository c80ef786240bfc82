#!/usr/bin/env bash
# pack-image.sh DIRECTORY ARCHIVE: packs a directory as an image of one layer, in the format of `docker save`.
set -euo pipefail
parts=$(mktemp -d)
trap 'rm -r "$parts"' EXIT

tar -cf "$parts/layer.tar" --owner 0 --group 0 -C "$1" .
read -r digest _ < <(sha256sum "$parts/layer.tar")
cat > "$parts/config.json" << END
{
  "architecture": "$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')",
  "os": "linux",
  "config": {"Env": ["PATH=/bin"]},
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$digest"]}
}
END
echo '[{"Config": "config.json", "Layers": ["layer.tar"]}]' > "$parts/manifest.json"
tar -cf "$2" -C "$parts" manifest.json config.json layer.tar
