#!/usr/bin/env python3
"""Writes corrected copies of those files of RocksDB 11.8.1 whose faults a hub meets. correct-rocksdb.py SOURCE TARGET

Ends with an error when a file is not the one that was looked at: a newer release may have the correction itself, and
then it goes from here.
"""
import sys
from pathlib import Path

# File, how often the text is there, the text, and what is right.
CORRECTIONS = [
    # A compaction that writes a blob file reports it by the last path of a list that also has its table files. When
    # the last of those was empty and is deleted again, the compaction fails with "No such file or directory", after
    # each restart again, and the database takes no more writes (facebook/rocksdb#14897, in 11.0 to 11.8.1).
    (
        "db/blob/blob_file_builder.cc",
        2,
        "blob_file_paths_->back(), column_family_name_,",
        "BlobFileName(immutable_options_->cf_paths.front().path, writer_->get_log_number()), column_family_name_,",
    ),
    # Whoever waits for an atomic flush waits for each column family's memtables by the number that belongs to another
    # one, in the order of a hash map. So the call returns before the data is on disk when another flush is under way
    # (in 11.8.1, not in 11.12.0).
    (
        "db/db_impl/db_impl_compaction_flush.cc",
        1,
        "for (auto& iter : flush_req.cfd_to_max_mem_id_to_persist) {\n"
        "      flush_memtable_ids.push_back(&(iter.second));",
        "for (auto cfd : cfds) {\n"
        "      flush_memtable_ids.push_back(&flush_req.cfd_to_max_mem_id_to_persist.at(cfd));",
    ),
    # A blob file without a footer is never deleted, in case a direct write is about to fill it. The hub makes no such
    # writes, and each crash during a flush leaves such a file for ever.
    (
        "db/db_impl/db_impl_files.cc",
        1,
        "return ShouldKeepFooterlessBlobFile(fs_.get(), file_options_, blob_file_path);",
        "return false;",
    ),
    # The error for a damaged blob names neither its file nor its row. storage/engine/src/state/blobs.rs needs both.
    (
        "db/version_set.cc",
        1,
        "blob_index.compression(), prefetch_buffer, value, bytes_read);\n",
        """blob_index.compression(), prefetch_buffer, value, bytes_read);
  if (s.IsCorruption() || (s.IsIOError() && s.ToString().find("Input/output error") != std::string::npos)) {
    const std::string file = BlobFileName(cfd_->ioptions().cf_paths.front().path, blob_file_number);
    return Status::Corruption(s.getState(), file + "@" + user_key.ToString(true));
  }
""",
    ),
]


def main(source: Path, target: Path) -> None:
    for name, count, wrong, right in CORRECTIONS:
        text = (source / name).read_text()
        if text.count(wrong) != count:
            sys.exit(f"error: {source / name} is not the file that {sys.argv[0]} corrects")
        corrected = target / name
        corrected.parent.mkdir(parents=True, exist_ok=True)
        corrected.write_text(text.replace(wrong, right))


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
