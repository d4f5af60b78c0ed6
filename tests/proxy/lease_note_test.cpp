// Tests how a node matches another member's read lease with its batches of reads (I19).
#include "proxy/peer/lease_note.h"

#include "tests/catch.h"

namespace azimuth::lease_note_test {

constexpr ReadLease kHeldAtNine{LeaseStanding::kHeld, 9};

TEST_CASE("the notes about read leases keep their bytes") {
  CHECK(LeaseQuestions().ask(7, 1, true) == "lease? \x07");
  CHECK(lease_answer(kHeldAtNine) == "lease: \x01\x09");
  CHECK(decode_lease_question("lease? \x07") == 7U);
  CHECK_FALSE(decode_lease_question("lease is back"));
  CHECK_FALSE(LeaseQuestions().on_note("lease is back"));
}

TEST_CASE("I19: each batch is judged by the answer to its own question") {
  LeaseQuestions questions;
  questions.ask(7, 2, true);
  CHECK_FALSE(questions.on_gate());
  questions.ask(7, 3, true);
  CHECK(questions.on_note(lease_answer({LeaseStanding::kAwaited})));
  CHECK(questions.on_note(lease_answer(kHeldAtNine)));
  CHECK(questions.on_gate() == ReadLease{LeaseStanding::kAwaited});
  CHECK_FALSE(questions.on_gate());
  CHECK(questions.on_gate() == kHeldAtNine);
}

TEST_CASE("I19: a lease counts as refused if it is malformed, or the gate cannot prove it") {
  LeaseQuestions questions;
  questions.ask(7, 1, false);
  questions.ask(7, 2, true);
  questions.on_note(lease_answer(kHeldAtNine));
  questions.on_note("lease: \x09\x09");
  CHECK(questions.on_gate() == ReadLease{LeaseStanding::kRefused});
  CHECK(questions.on_gate() == ReadLease{LeaseStanding::kRefused});
}

TEST_CASE("a member of an older release is read without a lease") {
  LeaseQuestions questions;
  questions.ask(7, 1, false);
  CHECK(questions.on_gate() == ReadLease{LeaseStanding::kExempt});
}

}  // namespace azimuth::lease_note_test
