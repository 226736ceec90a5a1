"""Lets DuckDB read object stores through Arrow. DuckDB's own extensions would be downloaded at run time."""

from __future__ import annotations

import os
from urllib.parse import parse_qsl, unquote, urlsplit

import duckdb
import pyarrow.fs
from fsspec.implementations.arrow import ArrowFSWrapper


class _Bucket(ArrowFSWrapper):  # type: ignore[misc]  # fsspec has no types
    """An Arrow file system under a scheme for which DuckDB loads no extension."""

    protocol = "bucket"
    root_marker = ""
    cachable = False

    @classmethod
    def _strip_protocol(cls, path: str) -> str:
        return path.removeprefix("bucket://").rstrip("/")


def mount(connection: duckdb.DuckDBPyConnection, url: str) -> str:
    """Makes an object store readable for a connection, and returns the path of the URL in it."""
    parts = urlsplit(url)
    options = dict(parse_qsl(parts.query))
    connection.register_filesystem(_Bucket(_open(parts.scheme, options)))
    prefix = options.get("prefix", unquote(parts.path)).strip("/")
    return f"bucket://{parts.netloc}/{prefix}".rstrip("/")


def _open(scheme: str, options: dict[str, str]) -> pyarrow.fs.FileSystem:
    """Returns the file system for the options and variables of docs/operate/object-stores.md."""
    anonymous = options.get("anonymous") == "true"
    match scheme:
        case "s3":
            if "profile" in options:
                raise OSError("the option profile is not supported; set AWS_PROFILE instead")
            endpoint = options.get("endpoint") or os.environ.get("AWS_ENDPOINT_URL")
            return pyarrow.fs.S3FileSystem(
                region=options.get("region"),
                endpoint_override=endpoint,
                scheme="http" if options.get("disable_https") == "true" else "https",
                force_virtual_addressing=bool(endpoint) and options.get("use_path_style") != "true",
                role_arn=options.get("role"),
                anonymous=anonymous,
            )
        case "gs":
            if emulator := os.environ.get("STORAGE_EMULATOR_HOST"):
                host = emulator.removeprefix("http://")
                return pyarrow.fs.GcsFileSystem(anonymous=True, scheme="http", endpoint_override=host)
            return pyarrow.fs.GcsFileSystem(anonymous=anonymous)
        case "azblob":
            domain = options.get("domain", "blob.core.windows.net")
            return pyarrow.fs.AzureFileSystem(
                options.get("storage_account") or os.environ.get("AZURE_STORAGE_ACCOUNT", ""),
                account_key=os.environ.get("AZURE_STORAGE_KEY"),
                # With a leading dot, the account is part of the host name.
                blob_storage_authority=domain if options.get("localemu") == "true" else f".{domain}",
                blob_storage_scheme=options.get("protocol", "https"),
            )
        case _:
            raise OSError("its URL must begin with s3://, gs:// or azblob://")
