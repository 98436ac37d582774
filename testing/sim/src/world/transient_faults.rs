//! Lets one request to a beacon node fail once, in the way in which the engine would see that failure.

use duty::Output;

use super::beacon::{BeaconRequest, TransientFault};
use super::{Event, World};

impl World {
    /// Takes the node's planned transient fault, if it applies to this output.
    pub(super) fn take_transient_fault(
        &mut self,
        node: usize,
        output: &Output,
    ) -> Option<(BeaconRequest, TransientFault)> {
        self.nodes[node]
            .beacon
            .next_transient_fault
            .take_if(|(request, _)| BeaconRequest::of(output) == Some(*request))
    }

    pub(super) fn carry_out_with_fault(
        &mut self,
        node: usize,
        output: Output,
        (request, fault): (BeaconRequest, TransientFault),
    ) {
        let delay_ms = fault.delay_ms(request);
        if let Output::Publish { duty, assignments, what } = output {
            if fault == TransientFault::Empty {
                return self
                    .input_from_beacon(node, duty::Input::Published { duty, assignments, accepted: true });
            }
            let is_refused = !matches!(fault, TransientFault::NoResponse | TransientFault::Late);
            let backoff_ms = if is_refused { 250 } else { 0 };
            let restarts = self.nodes[node].restarts;
            let again = Event::PublishAgain { node, restarts, duty, assignments, what: Box::new(what) };
            return self.schedule(self.now.plus_ms(delay_ms + backoff_ms), again);
        }
        let slot = self.slot();
        let healthy = self.nodes[node].beacon.clone();
        let beacon = &mut self.nodes[node].beacon;
        beacon.delay_ms += delay_ms;
        match fault {
            TransientFault::NoResponse | TransientFault::Late => {}
            TransientFault::Refused | TransientFault::CutOff | TransientFault::Empty => beacon.is_up = false,
            TransientFault::OneSlotOld => {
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
