//! Tests of the judgement of copies.
