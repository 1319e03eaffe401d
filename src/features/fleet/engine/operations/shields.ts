/**
 * A *shield* marks a piece of a handler's work that the stop of a chat lets finish, such as an
 * approved tool. The flow actor postpones that stop until the last shield has ended (see
 * `core/handlers/cancellation.ts`).
 */
import { shieldMarker } from '../core/handlers/steps.ts';
import { endOfMicrotasks } from '../execution/call-sites.ts';
import type { BeginShield } from '../execution/context-services.ts';
import type { Execution } from '../execution/execution.ts';
import type { Publisher } from '../streams/publisher.ts';
import type { StepRunner } from './step-runner.ts';

export function shields(
  execution: Execution,
  publisher: Publisher,
  steps: StepRunner,
): BeginShield {
  return (name, isNeeded) => {
    const { patches } = execution.log;
    if (
      patches.has(shieldMarker(name, true)) ||
      !(isNeeded || patches.has(shieldMarker(name, false)))
    ) {
      return undefined;
    }

    const send = async (isOver: boolean): Promise<void> => {
      if (execution.isOver) execution.isSpoiled = true;
      else await execution.send({ do: 'shield', name, isOver });
    };
    const end = async (): Promise<void> => {
      // The stream must first have the work's outcome, which its caller writes next.
      await endOfMicrotasks();
      await publisher.flush();
      await send(true);
    };

    steps.waitFor(send(false));
    return () => steps.waitFor(execution.hold(end()));
  };
}
