//! Summarizes a swarm's search: the CPU time and the findings of each deck, and which cards the swarm has reached.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Html, html};
use serde::Serialize;

use crate::campaign::{CampaignPage, list};
use crate::html::Table;
use crate::units::{count, counted, percent};
use records::result::situations::Situations;
use records::series::dealt::{Dealt, DeckName};
use verdict::findings::Summary;

/// Most cards that a line of the terminal names, if a page has them all.
const MOST_NAMED: usize = 3;

const LEGEND: &str = "A card is a situation: a fault with its settings, or a workload. \
    A deck has reached a card once that card has had its turn and an effect.";

/// For each system that has a swarm, the cards of each deck that apply to that system.
pub type Cards = BTreeMap<String, BTreeMap<DeckName, Vec<String>>>;

/// The search on one system.
pub struct Search<'a> {
    system: &'a str,
    /// The decks, in the order of their lanes.
    pub decks: Vec<Deck<'a>>,
    /// The sums of its episodes.
    pub situations: Situations,
}

/// The totals of the episodes of one deck.
#[derive(Default, Serialize)]
pub struct Deck<'a> {
    #[serde(flatten)]
    name: DeckName,
    clusters: usize,
    cpu_s: f64,
    /// The part of that CPU time that Ordeal itself has used.
    ordeal_s: f64,
    /// IDs of the findings of its episodes.
    findings: BTreeSet<&'a str>,
    reached: BTreeSet<&'a str>,
    without_effect: BTreeSet<&'a str>,
    not_reached: BTreeSet<&'a str>,
}

/// Chooses one of the sets of cards of a deck.
type Part<'a> = for<'d> fn(&'d Deck<'a>) -> &'d BTreeSet<&'a str>;

impl<'a> Deck<'a> {
    fn add(&mut self, dealt: &'a Dealt) {
        self.clusters += 1;
        self.cpu_s += dealt.cpu_s;

        for (card, effects) in &dealt.cards {
            let card = card.as_str();
            self.not_reached.remove(card);
            if *effects > 0 {
                self.without_effect.remove(card);
                self.reached.insert(card);
            } else if !self.reached.contains(card) {
                self.without_effect.insert(card);
            }
        }
    }

    /// Returns `12 of 40`.
    fn progress(&self) -> String {
        let all = self.reached.len() + self.without_effect.len() + self.not_reached.len();
        format!("{} of {all}", self.reached.len())
    }
}

impl<'a> Search<'a> {
    /// Returns the search of each system that has a swarm.
    pub fn all(summary: &Summary<'a>, cards: &'a Cards) -> Vec<Search<'a>> {
        // `merge` knows no cards, and so lists only those that were played.
        let episodes = summary
            .night
            .records
            .iter()
            .filter(|run| run.dealt.is_some());
        let systems = BTreeSet::from_iter(episodes.map(|run| &run.system).chain(cards.keys()));
        Vec::from_iter(
            systems
                .into_iter()
                .map(|system| Search::of(system, summary, cards)),
        )
    }

    fn of(system: &'a str, summary: &Summary<'a>, cards: &'a Cards) -> Search<'a> {
        let mut decks: BTreeMap<&DeckName, Deck<'_>> = BTreeMap::new();
        for (name, cards) in cards.get(system).into_iter().flatten() {
            decks.entry(name).or_default().not_reached = cards.iter().map(String::as_str).collect();
        }

        let mut situations = Situations::default();
        for run in &summary.night.records {
            if run.system != system || run.purpose.is_about_finding() {
                continue;
            }
            if let Some(figures) = &run.figures {
                situations.add(&figures.situations);
            }
            if let Some(dealt) = &run.dealt {
                let cpu = run.figures.as_ref().and_then(|figures| figures.cpu);
                let deck = decks.entry(&dealt.name).or_default();
                deck.add(dealt);
                deck.ordeal_s += cpu.map_or(0.0, |cpu| cpu.ordeal_s);
            }
        }

        for finding in summary
            .findings
            .iter()
            .filter(|finding| finding.system == system)
        {
            let runs = finding
                .records()
                .into_iter()
                .filter_map(|position| summary.night.records.get(position));
            for dealt in runs.flat_map(|run| &run.dealt) {
                decks
                    .entry(&dealt.name)
                    .or_default()
                    .findings
                    .insert(&finding.id);
            }
        }

        let named = decks.into_iter().map(|(name, deck)| Deck {
            name: name.clone(),
            ..deck
        });
        Search {
            system: summary.name_of(system),
            decks: named.collect(),
            situations,
        }
    }

    /// Returns the cards that were played, but never had an effect.
    pub fn without_effect(&self) -> BTreeSet<&'a str> {
        self.open(|deck| &deck.without_effect)
    }

    /// Returns the cards that no deck has played.
    pub fn not_reached(&self) -> BTreeSet<&'a str> {
        &self.open(|deck| &deck.not_reached) - &self.without_effect()
    }

    /// Returns some cards of each deck, without those that had an effect in another deck or beside another card.
    fn open(&self, part: Part<'a>) -> BTreeSet<&'a str> {
        let mut cards = BTreeSet::from_iter(self.decks.iter().flat_map(part).copied());
        cards.retain(|card| {
            !self.situations.faults.contains(*card)
                && !self.decks.iter().any(|deck| deck.reached.contains(card))
        });
        cards
    }

    /// Says which of the basic faults have had no effect, as a clause. `None` if each that can act has had one.
    pub fn missing_basics(all: &[Search<'_>]) -> Option<String> {
        let mut basic = records::faults::BASIC.to_vec();
        basic.retain(|name| all.iter().any(|search| search.lacks(name)));
        (!basic.is_empty()).then(|| format!("no effect yet of {}", basic.join(", ")))
    }

    /// Returns true if a card has this fault, and the fault has had no effect, not even as a step of another fault.
    fn lacks(&self, fault: &str) -> bool {
        let open = &self.not_reached() | &self.without_effect();
        let has_card = open
            .iter()
            .any(|card| card.split(':').next() == Some(fault));
        has_card && !self.situations.faults.contains(fault)
    }

    /// Returns the lines for the terminal. With `is_brief`, they leave long lists to the page.
    pub fn lines(all: &[Search<'_>], is_brief: bool) -> Vec<String> {
        let mut lines = Vec::new();
        for search in all {
            if all.len() > 1 {
                lines.push(format!("the swarm on {}:", search.system));
            }

            let lanes = search
                .decks
                .chunk_by(|one, next| one.name.lane == next.name.lane);
            lines.extend(lanes.map(|decks| search.lane_line(decks)));
            lines.extend(search.counts());
            lines.extend(named(
                "played without an effect",
                search.without_effect(),
                is_brief,
            ));
            lines.extend(named("not reached", search.not_reached(), is_brief));
        }
        lines
    }

    /// Returns `lane NAME: 3 clusters, 60 % of the CPU time, 1 finding; reached DECK 12 of 40, …`.
    fn lane_line(&self, decks: &[Deck<'_>]) -> String {
        let clusters: usize = decks.iter().map(|deck| deck.clusters).sum();
        let mut line = format!(
            "lane {}: {}, {} of the CPU time",
            decks[0].name.lane,
            counted(clusters, "cluster"),
            share(decks.iter().map(|deck| deck.cpu_s).sum(), self.cpu_s())
        );

        let findings = BTreeSet::from_iter(decks.iter().flat_map(|deck| &deck.findings));
        if !findings.is_empty() {
            line += &format!(", {}", counted(findings.len(), "finding"));
        }

        let reached = decks
            .iter()
            .map(|deck| format!("{} {}", deck.name.deck, deck.progress()));
        format!("{line}; reached {}", Vec::from_iter(reached).join(", "))
    }

    fn cpu_s(&self) -> f64 {
        self.decks.iter().map(|deck| deck.cpu_s).sum()
    }

    /// Returns lines with the counts of the situations, with the tasks, and with the cost of Ordeal itself.
    fn counts(&self) -> Vec<String> {
        let all = &self.situations;
        let mut parts = vec![format!(
            "{} of a fault or scenario and a workload",
            counted(all.pairs.len(), "pair")
        )];
        for (number, noun, circumstances) in [
            (
                all.leader_pauses_with_lease,
                "pause",
                "of a connected leader while a lease was held",
            ),
            (all.catch_ups_with_watch, "catch-up", "with an open watch"),
            (
                all.commits_without_faults,
                "commit",
                "in episodes with no faults but tasks",
            ),
        ] {
            if number > 0 {
                parts.push(format!("{} {circumstances}", counted(number, noun)));
            }
        }

        let mut lines = vec![format!("reached: {}", parts.join(", "))];
        if !all.tasks.is_empty() {
            let tasks = all.tasks.iter().map(|(name, runs)| task(name, runs));
            lines.push(format!("tasks: {}", Vec::from_iter(tasks).join(", ")));
        }

        let ordeal_s: f64 = self.decks.iter().map(|deck| deck.ordeal_s).sum();
        if ordeal_s > 0.0 {
            lines.push(format!(
                "CPU time of the lanes: {:.0} s, of which Ordeal itself used {}",
                self.cpu_s(),
                share(ordeal_s, self.cpu_s())
            ));
        }
        lines
    }

    fn table(&self, summary: &Summary<'_>) -> Table {
        let mut table = Table::new(
            format!("The swarm on {}. {LEGEND}", self.system),
            &[
                "Lane",
                "Deck",
                "#Clusters",
                "#Cards reached",
                "#CPU time",
                "#Share",
                "#Used by Ordeal",
                "Findings",
            ],
        );
        for deck in &self.decks {
            let findings = summary
                .findings
                .iter()
                .filter(|finding| deck.findings.contains(finding.id.as_str()));
            table.push(&[
                &deck.name.lane,
                &deck.name.deck,
                &deck.clusters,
                &deck.progress(),
                &format!("{} s", count(deck.cpu_s.round() as u64)),
                &share(deck.cpu_s, self.cpu_s()),
&share(deck.ordeal_s, deck.cpu_s),
                &html! { @for finding in findings { a href={ "#" (finding.id) } { (finding.id) } " " } },
            ]);
        }
        table
    }
}

fn share(part_s: f64, whole_s: f64) -> String {
    percent((1e3 * part_s) as u64, (1e3 * whole_s) as u64)
}

/// Returns `vacuum 5 times (2 on 100,000 old keys)`.
fn task(name: &str, runs: &BTreeMap<u32, u64>) -> String {
    let words = format!("{name} {}", counted(runs.values().sum::<u64>(), "time"));
    match runs.last_key_value() {
        Some((&keys, runs)) if keys > 0 => {
            format!("{words} ({runs} on {})", counted(keys, "old key"))
        }
        _ => words,
    }
}

/// Returns a line with these cards. `None` without cards.
fn named(label: &str, cards: BTreeSet<&str>, is_brief: bool) -> Option<String> {
    let mut cards = Vec::from_iter(cards);
    let mut rest = String::new();
    if is_brief && cards.len() > MOST_NAMED + 1 {
        // A short name stands for a whole fault or scenario, and a long name for one of many variants.
        cards.sort_by_key(|card| card.len());
        rest = format!(", and {} more on the page", cards.len() - MOST_NAMED);
        cards.truncate(MOST_NAMED);
    }
    (!cards.is_empty()).then(|| format!("{label}: {}{rest}", cards.join(", ")))
}

pub(super) fn section(page: &CampaignPage<'_>) -> Html {
    html! {
        @for search in Search::all(page.summary, page.cards) {
            (search.table(page.summary))
            (list(search.counts()))
            (folded("Cards that were reached", &search, |deck| deck.reached.clone()))
            (folded("Cards that were played without an effect", &search, |deck| &deck.without_effect & &search.without_effect()))
            (folded("Cards that were not reached", &search, |deck| &deck.not_reached & &search.not_reached()))
        }
    }
}

fn folded<'a>(
    title: &str,
    search: &Search<'a>,
    part: impl Fn(&Deck<'a>) -> BTreeSet<&'a str>,
) -> Html {
    let cards = BTreeSet::from_iter(search.decks.iter().flat_map(&part)).len();
    html! {
        @if cards > 0 {
            details {
                summary { (title) " (" (count(cards as u64)) ")" }
                @for deck in search.decks.iter().filter(|deck| !part(deck).is_empty()) {
                    p { b { (deck.name.lane) "/" (deck.name.deck) ":" } @for card in part(deck) { " " code { (card) } } }
                }
            }
        }
    }
}
