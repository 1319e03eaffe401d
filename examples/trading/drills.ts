/** What goes wrong during a backtest, on purpose. None of it changes a trading decision. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type FlowStatus, MessageFailedError, type RunningFleet } from 'skein/fleet';
import { Execution, Order, Route, type Session } from './contracts.ts';
import { must, type Operators } from './operators.ts';
import type { PaperVenue } from './paper-venue.ts';

export interface Stage {
  readonly desk: RunningFleet;
  readonly operators: Operators;
  readonly venue: PaperVenue;
  readonly say: (line: string) => void;
}

export interface HaltDrill {
  readonly acknowledged_ms: number | null;
  readonly orders_at_the_venue: number;
  /** Between the first officer's signature and the second's. */
  readonly messages_handled: number;
  readonly one_role_was_enough: boolean;
  readonly over: boolean;
}

const HALT_REASON = 'kill switch drill';
const HALTED_MS = 300;

/** Sends an order over the limit, past the portfolio. Returns whether the policy denied it. */
export async function sendRogueOrder(
  { desk, operators, say }: Stage,
  { date, bars }: Session,
): Promise<boolean> {
  const bar = bars[0]!;
  const terms = {
    size: '1000000',
    notional: 40_000_000,
    decisionPrice: bar.close,
    newSymbol: false,
  };
  try {
    await desk.call(Order, { id: 'rogue', side: 'BUY', ...terms, decidedOn: date, date, bar });
  } catch (error) {
    if (!(error instanceof MessageFailedError)) throw error;
  }
  const denied = (await desk.deadLetters()).filter(({ detail }) =>
    detail.includes('only-the-portfolio-orders'),
  );
  for (const { key } of denied) await operators.skein('dlq', 'drop', key);
  if (denied.length > 0) {
    say('The policy denied an order for 40,000,000 that did not come from the portfolio.');
  }
  return denied.length > 0;
}

/** Retries what the compliance agent gave up on. Returns how many dead letters that was. */
export async function retryArchive({ desk, say }: Stage): Promise<number> {
  await desk.settled();
  const letters = (await desk.deadLetters()).filter(({ type }) => type === Execution.type);
  await Promise.all(letters.map(({ key }) => desk.retry(key)));
  if (letters.length > 0) {
    say(
      `The compliance archive was down. Dead letters retried after it returned: ${letters.length}.`,
    );
  }
  return letters.length;
}

/**
 * Halts the desk while it has sessions to work on, and counts the requests that reach the venue
 * meanwhile.
 */
export async function pullKillSwitch({ desk, operators, venue, say }: Stage): Promise<HaltDrill> {
  const { control, keys } = operators;
  const halt = must(
    await control.halt({ scope: 'global', level: 'HALTED', reason: HALT_REASON, key: keys.risk }),
  );
  const before = venue.log().length;
  await sleep(HALTED_MS);
  const handledBefore = handled(await desk.status());
  const first = must(await control.resumeHalt(halt.id, 'all clear', keys.risk));
  await sleep(HALTED_MS);
  const during = venue.log().length - before;
  const status = await desk.status();
  const second = first.over
    ? first
    : must(await control.resumeHalt(halt.id, 'all clear', keys.compliance));
  await releaseStoppedOrders(desk);
  say(
    `${halt.id} stopped the desk: ${status.open} messages waited, and ${during} orders reached the venue until both officers lifted it.`,
  );
  return {
    acknowledged_ms: halt.acknowledgedMs,
    orders_at_the_venue: during,
    messages_handled: handled(status) - handledBefore,
    one_role_was_enough: first.over,
    over: second.over,
  };
}

/** Lifts a drill's halt that a crash left in force. Any other halt stays. */
export async function finishInterruptedDrill({
  desk,
  operators: { control, keys },
  say,
}: Stage): Promise<void> {
  for (const { id, reason, confirmed } of must(await control.halts())) {
    if (reason !== HALT_REASON) {
      say(
        `${id} is in force. The backtest continues when both officers have run skein resume ${id} --key FILE.`,
      );
    } else {
      for (const [role, key] of Object.entries(keys)) {
        if (!confirmed.includes(role)) must(await control.resumeHalt(id, 'all clear', key));
      }
    }
  }
  await releaseStoppedOrders(desk);
}

/**
 * An order that a halt has interrupted may be stale, so it becomes a dead letter. The officers
 * decide to send it again.
 */
async function releaseStoppedOrders(desk: RunningFleet): Promise<void> {
  for (const { key, type, reason } of await desk.deadLetters()) {
    if (type === Route.type && reason === 'halted') await desk.retry(key);
  }
}

function handled({ agents }: FlowStatus): number {
  return agents.reduce((sum, { done }) => sum + done, 0);
}
