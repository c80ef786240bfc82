//! Finds locks with two holders, and fencing tokens that do not grow. O(n log n) for n operations.
//!
//! | anomaly | what happened |
//! |---|---|
//! | two holders | A lock was granted before 80 % of the previous holder's time to live was over. That time counts from the holder's last successful request. |
//! | token that did not grow | Token A was granted before token B was requested, but B was not larger than A. |
//! | holder of an expired lock | A lock was granted while a former holder still worked. |

use std::collections::BTreeMap;
use std::time::Duration;

use checker::history::MISMATCH;
use checker::{AnomalyKind, Checker, History, Involved, Outcome, Valid, Verdict};
use serde_json::json;
use smol_str::SmolStr;

use crate::violation::violation;

/// Anomaly of a lock that was granted while another holder's time to live still ran.
pub const TWO_HOLDERS: &str = AnomalyKind::TwoHolders.name();
/// Anomaly of a fencing token that is no larger than an earlier one.
pub const OLD_TOKEN: &str = AnomalyKind::TokenDidNotGrow.name();
/// Anomaly of a holder that still worked when its lock had expired and gone to another one. No lock with a time
/// to live can prevent it.
pub const EXPIRED_HOLDER: &str = AnomalyKind::ExpiredHolder.name();

/// Share of the time to live for which a lock must last. The rest is for clocks that run too fast.
const CERTAIN: f64 = 0.8;
/// Most violations of each kind that a verdict explains.
const EXPLAINED: usize = 10;

/// Checker of the workload.
pub(super) struct Exclusion {
    pub(super) allows_expired_holders: bool,
}

/// A time, and the number of the operation that shows it.
type Moment = (Duration, usize);

/// Time in which one holder had a lock.
struct Tenure {
    holder: i64,
    ttl: Duration,
    token: Option<i64>,
    /// Start of the acquire.
    asked: Duration,
    /// End of the acquire.
    from: Moment,
    /// End of the time that the database has promised.
    promised: Moment,
    /// Last time at which the holder acted as one.
    believed: Moment,
}

/// Explanation of an anomaly, and the operations that prove it.
type Finding = (String, [usize; 3]);

/// Returns the tenures of each lock, in the order in which they began.
fn tenures(history: &History) -> BTreeMap<&SmolStr, Vec<Tenure>> {
    let columns = history.columns();
    let mut tenures = BTreeMap::new();
    for (number, one) in history.operations().iter().enumerate() {
        let (Some(key), argument) = (history.key(one), history.argument(one)) else {
            continue;
        };
        let start = columns.time(one.invoke());
        let end = one.complete().map_or(start, |end| columns.time(end));
        let is_ok = one.outcome == Outcome::Ok;
        if let Some([holder, ttl_ms]) = argument.pair().filter(|_| is_ok)
            && let (Some(holder), Some(ttl_ms)) = (holder.as_i64(), ttl_ms.as_i64())
        {
            let ttl = Duration::from_millis(ttl_ms.unsigned_abs()).mul_f64(CERTAIN);
            let tenure = Tenure {
                holder,
                ttl,
                token: history.answer(one).and_then(|token| token.as_i64()),
                asked: start,
                from: (end, number),
                promised: (start + ttl, number),
                believed: (end, number),
            };
            tenures.insert((key, holder), tenure);
        }
        let Some(tenure) = (argument.as_i64()).and_then(|holder| tenures.get_mut(&(key, holder)))
        else {
            continue;
        };
        tenure.believed = (start, number);
        let error = one.complete().and_then(|end| columns.error(end));
        match history.verb(one).as_str() {
            "release" => tenure.promised = tenure.promised.min((start, number)),
            _ if is_ok => tenure.promised = (start + tenure.ttl, number),
            _ if error.is_some_and(|error| error == MISMATCH) => {
                tenure.promised = tenure.promised.min((end, number));
            }
            _ => {}
        }
    }
    let mut locks: BTreeMap<_, Vec<Tenure>> = BTreeMap::new();
    for ((key, _), tenure) in tenures {
        locks.entry(key).or_default().push(tenure);
    }
    (locks.values_mut()).for_each(|tenures| tenures.sort_by_key(|tenure| tenure.from));
    locks
}

/// Finds the tenures that began before another one's `end`.
fn overlaps(tenures: &[Tenure], end: fn(&Tenure) -> Moment, how: &str) -> Vec<Finding> {
    let (mut longest, mut found): (Option<&Tenure>, _) = (None, Vec::new());
    for tenure in tenures.iter().filter(|one| end(one).0 > one.from.0) {
        if let Some(other) = longest.filter(|other| end(other).0 > tenure.from.0) {
            let (second, first) = (tenure.holder, other.holder);
            let text = format!("holder {second} got the lock while holder {first} {how}.");
            found.push((text, [other.from.1, end(other).1, tenure.from.1]));
        }
        if longest.is_none_or(|other| end(other).0 < end(tenure).0) {
            longest = Some(tenure);
        }
    }
    found
}

/// Finds the tokens that are no larger than one that was granted before they were asked for.
fn old_tokens(tenures: &[Tenure]) -> Vec<Finding> {
    // For each position, the largest token up to there.
    let mut largest = Vec::new();
    for tenure in tenures {
        let own = tenure.token.map(|token| (token, tenure.from.1));
        largest.push(own.max(largest.last().copied().flatten()));
    }
    let old = |tenure: &Tenure| {
        let earlier = tenures.partition_point(|other| other.from.0 < tenure.asked);
        let (before, granted) = largest[earlier.checked_sub(1)?]?;
        let (holder, token) = (tenure.holder, tenure.token.filter(|own| *own <= before)?);
        let text = format!("holder {holder} got the token {token} after another had got {before}.");
        Some((text, [granted, granted, tenure.from.1]))
    };
    tenures.iter().filter_map(old).collect()
}

impl Checker for Exclusion {
    fn name(&self) -> &'static str {
        "native-lock"
    }

    fn check(&self, history: &History) -> Verdict {
        let locks = tenures(history);
        let all = || locks.values().flatten();
        let granted = all().count();
        let tokens = all().filter(|one| one.token.is_some()).count();
        let mut details = json!({ "granted": granted, "tokens": tokens });
        let (mut violations, mut counts) = (Vec::new(), Vec::new());
        type Find = fn(&[Tenure]) -> Vec<Finding>;
        let kinds: [(AnomalyKind, &str, bool, Find); 3] = [
            (
                AnomalyKind::TwoHolders,
                "within another holder's time to live",
                false,
                |all| {
                    let how = "had it, within its time to live";
                    overlaps(all, |one| one.promised, how)
                },
            ),
            (
                AnomalyKind::TokenDidNotGrow,
                "with a token that did not grow",
                false,
                old_tokens,
            ),
            (
                AnomalyKind::ExpiredHolder,
                "while a former holder still worked",
                self.allows_expired_holders,
                |all| {
                    let how = "still worked. Only a fencing token can stop such a holder";
                    overlaps(all, |one| one.believed, how)
                },
            ),
        ];
        for (anomaly, words, is_allowed, find) in kinds {
            let found = (locks.iter())
                .flat_map(|(key, tenures)| find(tenures).into_iter().map(move |one| (*key, one)));
            let found: Vec<_> = found.collect();
            details[anomaly.name()] = json!(found.len());
            match (found.len(), is_allowed) {
                (0, _) => {}
                (count, true) => counts.push(format!("{count} {words}, which expiry allows")),
                (count, false) => counts.push(format!("{count} {words}")),
            }
            let explained = found.into_iter().take(EXPLAINED).filter(|_| !is_allowed);
            violations.extend(explained.map(|(key, (text, proof))| {
                let mut proof = proof.to_vec();
                proof.dedup();
                let proof = proof.into_iter().map(|at| Involved::new(history, at, true));
                violation(Some(key.clone()), anomaly, text, proof.collect())
            }));
        }
        let changed_hands = locks.values().any(|tenures| tenures.len() > 1);
        let (valid, word) = match (violations.is_empty(), changed_hands) {
            (false, _) => (Valid::No, "Invalid"),
            (true, false) => (Valid::Unknown, "Unknown"),
            (true, true) => (Valid::Yes, "Valid"),
        };
        let counts = match (counts.is_empty(), changed_hands) {
            (true, true) => "no lock had two holders".into(),
            (true, false) => "no lock changed hands".into(),
            (false, _) => counts.join("; "),
        };
        Verdict {
            checker: self.name().into(),
            valid,
            summary: format!(
                "{word}: locks were granted {granted} times, {tokens} with a fencing token; {counts}."
            ),
            violations,
            details,
        }
    }
}
