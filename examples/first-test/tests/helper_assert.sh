# shellcheck shell=bash
# assert always|sometimes true|false MESSAGE [DETAILS]: appends one record. DETAILS is JSON, and MESSAGE has no quotes.
assert() {
  local place="{\"file\": \"${BASH_SOURCE[1]##*/}\", \"begin_line\": ${BASH_LINENO[0]}}"
  local fields="\"assert_type\": \"$1\", \"condition\": $2, \"message\": \"$3\", \"details\": ${4:-null}, \"location\": $place"
  echo "{\"antithesis_assert\": {$fields, \"hit\": true, \"must_hit\": true}}" >> "$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"
}

# declare_assertion always|sometimes MESSAGE: announces an assertion, so that Ordeal misses it if it is never reached.
declare_assertion() {
  local fields="\"assert_type\": \"$1\", \"message\": \"$2\""
  echo "{\"antithesis_assert\": {$fields, \"hit\": false, \"must_hit\": true}}" >> "$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"
}
