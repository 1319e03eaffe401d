/** What sources and sinks share: the context of one connection, and reading a fleet's output log in pages. */
import type { FlowOutput } from '../../flow/index.ts';
import type { BackendContext, StartedFleet } from '../backend.ts';
import { consume, type OutputLog } from '../subscriptions.ts';
import type { ReportGap, Session, Source } from './types.ts';

/** What one connection (`Session`) of a source or sink needs. `how` has the options with which the fleet was opened. */
export interface Transfer extends Session, Pick<BackendContext, 'definition' | 'how'> {
  readonly label: string;
  readonly fleet: StartedFleet;
  readonly warn: (detail: string) => void;
  /** Resolves once no halt covers the fleet, and rejects if the session has ended. */
  readonly unhalted: () => Promise<void>;
}

/** Consumes an output log, and passes each page of the contract's outputs to `receive` before the cursor moves past it. */
export function readPages(
  log: OutputLog,
  { contract }: Source,
  session: Session,
  reportGap: ReportGap,
  receive: (page: FlowOutput[]) => Promise<void>,
): Promise<void> {
  const page: FlowOutput[] = [];
  const paged: OutputLog = {
    types: log.types,
    start: (name, from) => log.start(name, from),
    async read(after, wait, signal) {
      const outputs = await log.read(after, wait, signal);
      if (outputs.length === 0) session.onHealthy();
      // `consume` throws on a gap, which it detects when an output's `follows` (the number expected before it) is not its cursor.
      // Hide the gaps from it by setting `follows` to the output that was really read before, and report them here instead.
      const contiguous = outputs.map((output, i) => ({ ...output, follows: outputs[i - 1]?.number ?? after }));
      for (const [i, { number, follows: deleted = number - 1 }] of outputs.entries()) {
        const first = contiguous[i]!.follows + 1;
        if (first <= deleted) await reportGap(`outputs ${first} to ${deleted} were deleted before they were read`);
      }
      return contiguous;
    },
    async acknowledge(name, number) {
      if (page.length > 0) await receive(page.splice(0));
      await log.acknowledge(name, number);
      session.onHealthy();
    },
  };
  return consume(paged, session, [contract.type], (output) => page.push(output));
}
