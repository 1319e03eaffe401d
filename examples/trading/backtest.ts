/**
 * Runs the desk over recorded prices, with the drills, and collects what it published. An
 * interrupted backtest continues.
 */
import { join } from 'node:path';
import type { FleetEvent, FlowStatus, RunningFleet } from 'skein/fleet';
import type { FlowReplayed } from 'skein/testing';
import type { Account } from './account.ts';
import type { Archive } from './agents/compliance.ts';
import { Execution, Session, Statement, Valuation } from './contracts.ts';
import {
  finishInterruptedDrill,
  type HaltDrill,
  pullKillSwitch,
  retryArchive,
  sendRogueOrder,
} from './drills.ts';
import { fileArchive, tradingDesk } from './fleet.ts';
import { openOperators } from './operators.ts';
import { PaperVenue, type VenueLogLine } from './paper-venue.ts';

export interface Published {
  readonly valuations: readonly Valuation[];
  readonly executions: readonly Execution[];
  readonly statements: readonly Statement[];
}

export interface Backtest extends Published {
  readonly account: Account;
  readonly venueLog: readonly VenueLogLine[];
  readonly denied: boolean;
  readonly deadLetters: { readonly retried: number; readonly left: number };
  readonly halt: HaltDrill;
  readonly status: FlowStatus;
  /** The recorded messages through the same agents, and through a more risk-averse portfolio. */
  readonly replay: FlowReplayed;
  readonly cautious: FlowReplayed;
}

/** Sessions that are sent at once. The halt comes while one such batch is being worked on. */
const BATCH = 250;
const PROGRESS_SESSIONS = 1_000;

export async function runBacktest(
  sessions: readonly Session[],
  {
    directory,
    seed,
    say,
  }: { readonly directory: string; readonly seed: string; readonly say: (line: string) => void },
): Promise<Backtest> {
  const home = join(directory, '.skein');
  const venue = new PaperVenue(join(directory, 'venue.jsonl'), seed);
  const archive = unreliable(fileArchive(join(directory, 'archive.jsonl')));
  const definition = tradingDesk({ venue, archive, seed });
  const waiting = new EventTarget();
  let progress = 0;
  const onEvent = (event: FleetEvent): void => {
    waiting.dispatchEvent(new Event(event.kind));
    if (event.kind !== 'completed' || event.agent !== 'optimizer') return;
    progress += 1;
    if (progress % PROGRESS_SESSIONS === 0) {
      say(`Traded ${progress} of ${sessions.length} sessions.`);
    }
  };
  const desk = await definition.open({ home, onEvent });

  async function trade(): Promise<Omit<Backtest, 'replay' | 'cautious'>> {
    const stage = { desk, operators: await openOperators(directory, home), venue, say };
    await finishInterruptedDrill(stage);
    let approving = Promise.resolve();
    const approve = async (): Promise<void> => {
      for (const { id, reason } of await desk.approvals()) {
        await stage.operators.skein(
          'approve',
          id,
          '--key',
          stage.operators.keys.risk,
          '-m',
          'backtest',
        );
        say(`The risk officer approved an order: ${reason}.`);
      }
    };
    waiting.addEventListener('approval', () => {
      approving = approving.then(approve);
    });
    waiting.dispatchEvent(new Event('approval')); // for a request from before a crash

    const done = (await readOutputs(desk)).valuations.length;
    progress = done;
    if (done > 0) say(`Continuing after ${done} sessions.`);
    const middle = Math.max(done, Math.floor(sessions.length / 2));
    await send(desk, sessions.slice(done, middle));
    const denied = await sendRogueOrder(stage, sessions[0]!);
    let retried = await retryArchive(stage);
    await send(desk, sessions.slice(middle, middle + BATCH));
    const halt = await pullKillSwitch(stage);
    await send(desk, sessions.slice(middle + BATCH));
    retried += await retryArchive(stage);
    await desk.settled();
    await approving;
    const deadLetters = { retried, left: (await desk.deadLetters()).length };
    const atVenue = { account: await venue.account(), venueLog: venue.log() };
    return {
      ...(await readOutputs(desk)),
      ...atVenue,
      denied,
      deadLetters,
      halt,
      status: await desk.status(),
    };
  }

  let traded;
  try {
    traded = await trade();
  } finally {
    await desk.close();
  }
  say('Replaying the recorded messages.');
  const cautious = await tradingDesk({ venue, archive, seed, riskAversion: 25 }).replay({
    home,
    agent: 'portfolio',
  });
  return { ...traded, replay: await definition.replay({ home }), cautious };
}

async function send(desk: RunningFleet, sessions: readonly Session[]): Promise<void> {
  for (let from = 0; from < sessions.length; from += BATCH) {
    await Promise.all(
      sessions
        .slice(from, from + BATCH)
        .map((session) => desk.send(Session, session, session.date)),
    );
  }
}

async function readOutputs(desk: RunningFleet): Promise<Published> {
  const valuations: Valuation[] = [];
  const executions: Execution[] = [];
  const statements: Statement[] = [];
  for (
    let page = await desk.outputs(0, 1000);
    page.length > 0;
    page = await desk.outputs(page.at(-1)!.number, 1000)
  ) {
    for (const { data } of page.map(({ message }) => message)) {
      if (Valuation.check(data)) valuations.push(data);
      else if (Execution.check(data)) executions.push(data);
      else if (Statement.check(data)) statements.push(data);
    }
  }
  return { valuations, executions, statements };
}

/** Fails all three attempts at the first execution that it is given. */
function unreliable(archive: Archive): Archive {
  let first = '';
  let failures = 0;
  return (execution) => {
    first ||= execution.orderId;
    return execution.orderId === first && ++failures <= 3
      ? Promise.reject(new Error('the archive is down'))
      : archive(execution);
  };
}
