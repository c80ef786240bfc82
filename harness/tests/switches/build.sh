#!/usr/bin/env bash
# Builds the store, its test template and two images in the working directory.
set -euo pipefail
here=$(dirname "$0")
template=root/opt/antithesis/test/v1/main

mkdir -p root/bin root/data
rustc --edition 2024 -C target-feature=+crt-static -C panic=abort -C strip=debuginfo -o root/bin/store "$here/store.rs"
ln root/bin/store root/bin/ready
ln root/bin/store root/bin/announce
"$here/../pack-image.sh" root db.tar

mkdir -p $template
ln root/bin/store $template/parallel_driver_write
ln root/bin/store $template/finally_verify
"$here/../pack-image.sh" root tests.tar
