//! Lets one request to a beacon node fail once, in the way in which the engine would see that failure.

use duty::Output;

use super::beacon::{BeaconRequest, Lapse};
use super::{Event, World};

impl World {
    /// Takes the node's planned lapse, if it is for this output.
    pub(super) fn take_lapse(&mut self, node: usize, output: &Output) -> Option<(BeaconRequest, Lapse)> {
        self.nodes[node].beacon.next_lapse.take_if(|(request, _)| BeaconRequest::of(output) == Some(*request))
    }

    /// Carries out a request that meets a lapse.
    pub(super) fn carry_out_with_lapse(
        &mut self,
        node: usize,
        output: Output,
        (request, lapse): (BeaconRequest, Lapse),
    ) {
        let delay_ms = lapse.delay_ms(request);
        if let Output::Publish { duty, seats, what } = output {
            if lapse == Lapse::Empty {
                return self.input_from_beacon(node, duty::Input::Published { duty, seats, accepted: true });
            }
            let is_refused = !matches!(lapse, Lapse::NoAnswer | Lapse::Late);
            let backoff_ms = if is_refused { 250 } else { 0 };
            let restarts = self.nodes[node].restarts;
            let again = Event::PublishAgain { node, restarts, duty, seats, what: Box::new(what) };
            return self.schedule(self.now.plus_ms(delay_ms + backoff_ms), again);
        }
        let slot = self.slot();
        let healthy = self.nodes[node].beacon.clone();
        let beacon = &mut self.nodes[node].beacon;
        beacon.delay_ms += delay_ms;
        match lapse {
            Lapse::NoAnswer | Lapse::Late => {}
            Lapse::Refused | Lapse::CutOff | Lapse::Empty => beacon.is_up = false,
            Lapse::OneSlotOld => {
                beacon.lacks_block = Some(slot);
                beacon.skips = 1;
                beacon.aggregates = false;
                beacon.knows_parents = false;
            }
        }
        self.carry_out(node, output);
        self.nodes[node].beacon = healthy;
    }
}
