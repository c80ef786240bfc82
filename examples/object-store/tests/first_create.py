#!/usr/bin/env python3
"""Creates the bucket and the table."""

from helper_table import BUCKET, OPTIONS, append
from pyarrow.fs import S3FileSystem  # type: ignore

store = S3FileSystem(
    endpoint_override=OPTIONS["aws_endpoint"],
    region=OPTIONS["aws_region"],
    access_key=OPTIONS["aws_access_key_id"],
    secret_key=OPTIONS["aws_secret_access_key"],
    allow_bucket_creation=True,
)
store.create_dir(BUCKET)
append(0)
