"""The store's switches: one for each known class of crash bug, and the layouts that some classes need."""

from enum import Enum


class Layout(Enum):
    """A design of the log or of the recovery. The store is correct in each."""

    # Each commit appends a record with a checksum. Each start opens a new log.
    PLAIN = "plain"
    # Records are compressed, so no value appears in the files.
    COMPRESSED = "compressed"
    # A new log overwrites an obsolete log.
    RECYCLED = "recycled"
    # The log's header says where the committed records end.
    COUNTED = "counted"
    # The same as COUNTED, through a memory map.
    MAPPED = "mapped"
    # The log has only pointers into a second file, which has the values.
    VALUE_LOG = "value-log"
    # Requests that arrive close together share one fdatasync.
    GROUP_COMMIT = "group-commit"
    # A start continues the last log.
    RESUMED = "resumed"
    # A start turns the logs into a table.
    FLUSH_AT_START = "flush-at-start"


class Bug(Enum):
    """A class of crash bug. README.md describes each class, in this order."""

    NONE = "none"
    LAST_RECORD_NOT_SYNCED = "last-record-not-synced"
    LAST_COMPRESSED_RECORD_NOT_SYNCED = "last-compressed-record-not-synced"
    DELETE_NOT_SYNCED = "delete-not-synced"
    MAP_WITHOUT_MSYNC = "map-without-msync"
    TABLE_NOT_SYNCED = "table-not-synced"
    MANIFEST_NOT_SYNCED = "manifest-not-synced"
    MANIFEST_TRUNCATED = "manifest-truncated"
    LOG_REMOVED_EARLY = "log-removed-early"
    LOG_WITHOUT_HEADER = "log-without-header"
    TRANSACTION_NOT_ATOMIC = "transaction-not-atomic"
    DELETES_COME_BACK = "deletes-come-back"
    STALE_RECORDS = "stale-records"
    SEQUENCE_NUMBERS_REPEAT = "sequence-numbers-repeat"
    DIRECTORY_NOT_SYNCED = "directory-not-synced"
    REMOVAL_OVERTAKES_RENAME = "removal-overtakes-rename"
    SYNC_AFTER_RENAME = "sync-after-rename"
    TORN_TAIL_REFUSED = "torn-tail-refused"
    APPEND_BEHIND_TORN_TAIL = "append-behind-torn-tail"
    TAIL_OF_ZEROS = "tail-of-zeros"
    TAIL_OF_GARBAGE = "tail-of-garbage"
    PAGE_TORN_IN_PLACE = "page-torn-in-place"
    HEADER_SHARES_SYNC = "header-shares-sync"
    HEADER_SHARES_MSYNC = "header-shares-msync"
    POINTER_OVERTAKES_VALUE = "pointer-overtakes-value"
    READ_BEFORE_SYNC = "read-before-sync"
    TENTH_LOG = "tenth-log"
    LEFTOVER_TABLE = "leftover-table"
    CRASH_IN_RECOVERY = "crash-in-recovery"
    KILL_THEN_POWER_LOSS = "kill-then-power-loss"
    CRASH_IN_FIRST_START = "crash-in-first-start"
    EMPTY_PID_FILE = "empty-pid-file"
    FAILED_SYNC_RETRIED = "failed-sync-retried"


# The bugs that exist in only one layout.
LAYOUT_OF_BUG = {
    Bug.LAST_COMPRESSED_RECORD_NOT_SYNCED: Layout.COMPRESSED,
    Bug.MAP_WITHOUT_MSYNC: Layout.MAPPED,
    Bug.STALE_RECORDS: Layout.RECYCLED,
    Bug.APPEND_BEHIND_TORN_TAIL: Layout.RESUMED,
    Bug.HEADER_SHARES_SYNC: Layout.COUNTED,
    Bug.HEADER_SHARES_MSYNC: Layout.MAPPED,
    Bug.POINTER_OVERTAKES_VALUE: Layout.VALUE_LOG,
    Bug.READ_BEFORE_SYNC: Layout.GROUP_COMMIT,
    Bug.CRASH_IN_RECOVERY: Layout.FLUSH_AT_START,
}
