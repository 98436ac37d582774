//! Which test finds which bug, and by what it fails.

use sim::checker::Invariant;

use crate::{clients, leaders, ledgers, lives, partials, payloads, rounds, votes};

pub(crate) struct Case {
    /// Its crate and name, as its patch is called in `testing/sim/known-bugs`.
    pub(crate) bug: &'static str,
    pub(crate) test: &'static str,
    pub(crate) run: Box<dyn Fn() + Sync>,
    pub(crate) finding: Finding,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Finding {
    Broken(Invariant),
    /// The test's own assertion fails, with this message.
    Panics(&'static str),
}

use Finding::{Broken, Panics};

pub(crate) fn cases() -> Vec<Case> {
    [of_qbft(), of_slashing(), of_duty(), of_lives()].into_iter().flatten().collect()
}

fn of_qbft() -> Vec<Case> {
    let of = |bug, (test, run), finding| Case { bug, test, run, finding };
    vec![
        of(
            "qbft::SecondProposalErasesTheFirst",
            test(leaders::an_equivocating_leader_gets_one_prepare),
            Broken(Invariant::OneVotePerRound),
        ),
        of(
            "qbft::ZeroIsAValue",
            test(leaders::a_proposal_of_no_value_costs_one_round),
            Panics("it does not double the round"),
        ),
        of(
            "qbft::FirstCommitNamesTheValue",
            test(votes::a_decision_is_what_a_quorum_committed_to),
            Broken(Invariant::OneDecision),
        ),
        of(
            "qbft::CommitsCountAcrossRounds",
            test(votes::commits_of_different_rounds_decide_nothing),
            Panics("three COMMITs of three rounds are no quorum"),
        ),
        of(
            "qbft::DuplicatesCount",
            test(votes::one_peer_listed_three_times_justifies_nothing),
            Broken(Invariant::OneDecision),
        ),
        of(
            "qbft::PreparesNeedNoQuorum",
            test(votes::a_claim_to_have_prepared_needs_a_quorum_of_prepares),
            Broken(Invariant::OneDecision),
        ),
        of(
            "qbft::RefusalWaivesJustification",
            test(leaders::a_rejection_waives_no_justification_of_the_next_round),
            Panics("without a quorum of ROUND_CHANGEs it is no proposal"),
        ),
        of(
            "qbft::RoundChangesMustAgree",
            test(votes::a_leader_proposes_upon_any_quorum_of_round_changes),
            Panics("one of the three has prepared, two have not"),
        ),
        of(
            "qbft::CommitsBeforeTheProposalAreDropped",
            test(votes::a_node_without_the_proposal_decides_with_the_others),
            Panics("the others' COMMITs are enough"),
        ),
        of(
            "qbft::DecidedIsSilent",
            test(rounds::a_node_that_was_away_receives_the_decision),
            Panics("node 3 decides in round 1"),
        ),
        of(
            "qbft::MessagesBeforeTheStartAreDropped",
            test(rounds::messages_from_before_the_start_count),
            Panics("decides in round 1"),
        ),
        of(
            "qbft::RoundsBeginWithTheNode",
            test(rounds::nodes_that_begin_at_different_times_change_rounds_together),
            Panics("decides in round 2"),
        ),
        of(
            "qbft::TimerBeatsMessage",
            test(rounds::a_received_message_comes_before_an_expired_timer),
            Panics("the proposal was here before the timer was looked at"),
        ),
        of(
            "qbft::TwoFPlusOneIsAQuorum",
            test(votes::two_quorums_share_an_honest_node_in_clusters_of_five),
            Broken(Invariant::OneDecision),
        ),
    ]
}

fn of_slashing() -> Vec<Case> {
    let of = |bug, (test, run), finding| Case { bug, test, run, finding };
    vec![
        of(
            "slashing::RecordsStayInMemory",
            test(ledgers::signatures_are_on_disk_after_a_power_loss),
            Broken(Invariant::ReleasedIsDurable),
        ),
        of(
            "slashing::OnlyTheSameTargetIsCompared",
            test(ledgers::a_vote_after_a_fork_must_not_surround_an_earlier_one),
            Panics("the vote from 0 to 3 surrounds the one from 1 to 2"),
        ),
        of(
            "slashing::RepeatedSignaturesAreRefused",
            test(ledgers::a_restarted_node_signs_the_same_again),
            Panics("what was permitted once is permitted again"),
        ),
        of(
            "slashing::SecondRegistrationDropsTheHistory",
            test(ledgers::a_validator_that_is_registered_again_keeps_its_history),
            Panics("it has voted for that target before"),
        ),
    ]
}

fn of_duty() -> Vec<Case> {
    let of = |bug, (test, run), finding| Case { bug, test, run, finding };
    let missed = Broken(Invariant::EveryDutyIsPublished);
    vec![
        of(
            "duty::OwnValueIsLostWithARefusal",
            test(leaders::a_node_that_refused_a_value_still_proposes_its_own),
            Panics("the next leader has a value"),
        ),
        of("duty::SharesAreNotBoundToTheirPeer", test(partials::a_peer_cannot_sign_for_another), missed),
        of(
            "duty::OneBadPartialDropsTheSet",
            test(partials::one_invalid_partial_never_drops_the_others),
            Panics("of three partials two were good"),
        ),
        of(
            "duty::AggregatesHaveNoCommittee",
            test(clients::each_committee_of_a_slot_gets_its_own_aggregate),
            missed,
        ),
        of(
            "duty::OneSubcommitteeOfAValidator",
            test(clients::each_sync_committee_position_of_a_validator_contributes),
            missed,
        ),
        of(
            "duty::ExitedMembersSpoilTheBatch",
            test(clients::an_exited_sync_committee_member_costs_the_others_nothing),
            missed,
        ),
        of(
            "duty::RequestsForNothingAreHeld",
            test(clients::a_request_without_a_duty_is_refused_at_once),
            Panics("the client does not wait"),
        ),
        of(
            "duty::DutiesAreResolvedOnce",
            test(clients::a_validator_attests_from_the_epoch_in_which_it_is_activated),
            missed,
        ),
        of(
            "duty::RestartedNodesVote",
            test(votes::a_restarted_node_does_not_vote_again),
            Broken(Invariant::OneVotePerRound),
        ),
        of(
            "duty::CheckpointsAreNotCompared",
            test(leaders::a_leader_on_another_fork_is_not_followed),
            Broken(Invariant::VotesHaveReportedCheckpoints),
        ),
        of(
            "duty::FeesGoAnywhere",
            test(leaders::a_block_pays_the_cluster_with_any_leader),
            Broken(Invariant::FeesGoToTheCluster),
        ),
        of(
            "duty::TheLeaderChoosesWhoVotes",
            test(leaders::a_leader_that_leaves_a_validator_out_costs_no_vote),
            missed,
        ),
        of(
            "duty::CulpritsAreNotNamed",
            test(partials::an_invalid_partial_is_left_out_of_the_next_attempt),
            missed,
        ),
        of(
            "duty::BlocksWaitForTheOwnClient",
            test(clients::a_node_without_its_client_still_proposes),
            Panics("the peers' RANDAO reveals are enough"),
        ),
        of("duty::PartialsAreSentOnce", test(partials::reveals_lost_in_a_partition_are_sent_again), missed),
        of(
            "duty::AnyDutyIsKept",
            test(partials::distant_duties_use_no_memory),
            Broken(Invariant::MemoryIsBounded),
        ),
        of(
            "duty::ClientsSignWhatTheyWant",
            test(ledgers::a_client_that_signs_another_value_is_refused),
            Broken(Invariant::ReleasedIsPermitted),
        ),
        of(
            "duty::SecondRoundOfABlockIsShort",
            test(rounds::the_second_round_of_a_block_is_long_enough_for_slow_networks),
            Panics("the second leader's block is in time"),
        ),
        of(
            "duty::QuestionsStayDue",
            test(rounds::a_handled_timer_is_not_due_again),
            Broken(Invariant::NoBusyLoop),
        ),
        of(
            "duty::VotesSayNothingOfPayloads",
            test(payloads::a_vote_for_an_older_block_reports_its_payload),
            Panics("the block before has its payload"),
        ),
        of(
            "duty::PayloadsComeBeforeTheirVotes",
            test(payloads::no_vote_says_that_the_payload_of_its_own_slot_was_there),
            Panics("the network rejects such a vote"),
        ),
        of(
            "duty::TheFirstPayloadsGetNoVotes",
            test(payloads::the_first_payloads_of_the_fork_get_votes),
            missed,
        ),
        of(
            "duty::PayloadCommitteesAreResolvedOnce",
            test(payloads::a_reorganisation_changes_who_votes_on_payloads),
            missed,
        ),
        of(
            "duty::PreferencesAreSignedOnce",
            test(payloads::preferences_are_signed_anew_after_a_reorganisation),
            Panics("builders ignore those for the old block"),
        ),
        of(
            "duty::PreferencesBeginWithTheFork",
            test(payloads::the_first_proposers_of_the_fork_have_preferences),
            missed,
        ),
        of(
            "duty::AnyPayloadIsSigned",
            test(payloads::only_the_decided_payload_is_signed),
            Broken(Invariant::FeesGoToTheCluster),
        ),
        of(
            "duty::DueTimesOutliveTheFork",
            test(payloads::votes_are_due_earlier_since_the_fork),
            Panics("a quarter of the slot"),
        ),
        of(
            "duty::TheQuickestAnswerConfirms",
            test(ledgers::a_quick_fallback_on_an_invalid_fork_binds_no_ledger),
            Panics("the main beacon nodes reject that fork"),
        ),
    ]
}

fn of_lives() -> Vec<Case> {
    let of = |bug, (test, run), finding| Case { bug, test, run, finding };
    vec![
        of(
            "duty::TheBrakeShowsSignsOfLife",
            test(lives::a_threshold_of_releases_restarts_a_cluster_with_a_restored_node),
            Panics("ClusterAttests"),
        ),
        of(
            "reconfiguration::DroppedExitsReturn",
            test(lives::a_dropped_exit_stays_dropped),
            Panics("ExitHasConsent"),
        ),
        of(
            "reconfiguration::ExitsOutliveTheirThreshold",
            test(lives::a_removal_completes_no_exit),
            Panics("ExitHasConsent"),
        ),
        of(
            "reconfiguration::VoidEndsAreForgotten",
            test(lives::a_void_end_stays_void),
            Panics("TrueReplacement"),
        ),
    ]
}

fn test<F: Fn() + Sync + 'static>(run: F) -> (&'static str, Box<dyn Fn() + Sync>) {
    let path = std::any::type_name::<F>();
    (path.split_once("::").map_or(path, |(_, name)| name), Box::new(run))
}
