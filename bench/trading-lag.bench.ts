/**
 * The lag between the stages of the trading example, with a steady feed and with a burst. A lag
 * ends when the later stage has completed, so it includes that stage's work. The baseline has the
 * same path and feed, but its agents do no work.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { FleetDefinition, FleetEvent } from 'skein/fleet';
import { Session } from '../examples/trading/contracts.ts';
import { DEFAULT_SEED, fileArchive, tradingDesk } from '../examples/trading/fleet.ts';
import { PaperVenue } from '../examples/trading/paper-venue.ts';
import { loadPrices } from '../examples/trading/prices.ts';
import { quantile } from '../tools/bench/figures.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { temporary } from '../tools/bench/repositories.ts';
import { emptyDesk } from './trading-lag/empty-desk.ts';

const ROUNDS = 3;
const SESSIONS = 50;
const INTERVAL_MS = 100;
const SPANS = [
  { from: 'feed', to: 'signal', statistic: 'p50' },
  { from: 'feed', to: 'signal', statistic: 'maximum' },
  // Only a session with an order reaches these. The risk agent calls the guard as soon as the order
  // is open.
  { from: 'order', to: 'policy-guard', statistic: 'maximum' },
  { from: 'policy-guard', to: 'execution', statistic: 'maximum' },
] as const;
const SHARES = { p50: 0.5, maximum: 1 };

/**
 * When a session was due (`feed`), and when each agent first completed a message that the session
 * caused.
 */
type Timeline = Map<string, number>;

export default async function tradingLagBench(): Promise<readonly Measurement[]> {
  const sessions = loadPrices({ from: '2009-03-09' }).sessions.slice(0, SESSIONS);
  const warmUp = await feed(realDesk, sessions, 0);
  const orderDates = new Set(
    sessions.filter((_, index) => warmUp[index]!.has('policy-guard')).map(({ date }) => date),
  );

  async function compare(label: string, intervalMs: number): Promise<Measurement[]> {
    const real: Timeline[][] = [];
    const empty: Timeline[][] = [];
    for (let round = 0; round < ROUNDS; round++) {
      real.push(await feed(realDesk, sessions, intervalMs));
      empty.push(await feed(() => emptyDesk(orderDates), sessions, intervalMs));
    }
    return SPANS.map(({ from, to, statistic }) => {
      const summarize = (round: Timeline[]): number =>
        quantile(lagsMs(round, from, to), SHARES[statistic]);
      return {
        name: `${label}: ${from} to ${to}, ${statistic} of ${lagsMs(warmUp, from, to).length}`,
        unit: 'ms',
        samples: real.map(summarize),
        baseline: { name: 'empty agents', samples: empty.map(summarize) },
      };
    });
  }
  return [
    ...(await compare(`${1000 / INTERVAL_MS} prices a second`, INTERVAL_MS)),
    ...(await compare('All at once', 0)),
  ];
}

function realDesk(directory: string): FleetDefinition {
  const venue = new PaperVenue(join(directory, 'venue.jsonl'), DEFAULT_SEED);
  return tradingDesk({
    venue,
    archive: fileArchive(join(directory, 'archive.jsonl')),
    seed: DEFAULT_SEED,
    unattended: true,
  });
}

/**
 * Sends on a fixed schedule, without waiting for the desk, so a stall counts against every session
 * that it delays.
 */
async function feed(
  define: (directory: string) => FleetDefinition,
  sessions: readonly Session[],
  intervalMs: number,
): Promise<Timeline[]> {
  const timelines = new Map<string, Timeline>();
  const record = (input: string, stage: string, at: number): Timeline => {
    const timeline = timelines.get(input) ?? new Map<string, number>();
    if (!timeline.has(stage)) timeline.set(stage, at);
    timelines.set(input, timeline);
    return timeline;
  };
  const onEvent = (event: FleetEvent): void => {
    if (event.kind === 'completed') record(event.correlation, event.agent, performance.now());
  };

  const directory = temporary('trading-lag');
  const desk = await define(directory).open({ home: join(directory, '.skein'), onEvent });
  try {
    const startedAt = performance.now();
    const sending: Promise<Timeline>[] = [];
    for (const [index, session] of sessions.entries()) {
      const dueAt = startedAt + index * intervalMs;
      while (performance.now() < dueAt) await sleep(Math.max(1, dueAt - performance.now()));
      sending.push(desk.send(Session, session).then(({ id }) => record(id, 'feed', dueAt)));
    }
    const sent = await Promise.all(sending);
    await desk.settled();

    if (!sent.every((timeline) => timeline.has('portfolio'))) {
      throw new Error('a session did not reach the portfolio');
    }
    if ((await desk.deadLetters()).length > 0) throw new Error('the desk has dead letters');
    return sent;
  } finally {
    await desk.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

function lagsMs(timelines: readonly Timeline[], from: string, to: string): number[] {
  return timelines
    .filter((timeline) => timeline.has(to))
    .map((timeline) => timeline.get(to)! - timeline.get(from)!);
}
