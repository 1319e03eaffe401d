/**
 * A day's load on the trading example, on an advancing clock. After each minute's sessions have
 * settled, the process's clocks jump to the next minute. `BENCH_HOURS` sets the length of the day.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { RunningFleet } from 'skein/fleet';
import { Session, Valuation } from '../examples/trading/contracts.ts';
import { DEFAULT_SEED, fileArchive, tradingDesk } from '../examples/trading/fleet.ts';
import { PaperVenue } from '../examples/trading/paper-venue.ts';
import { loadPrices } from '../examples/trading/prices.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { temporary } from '../tools/bench/repositories.ts';

const HOURS = Number(process.env.BENCH_HOURS ?? 24);
const SESSIONS_PER_MINUTE = 45;
const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

export default async function soakBench(): Promise<readonly Measurement[]> {
  const advanceTo = takeOverClocks();
  const directory = temporary('soak');
  const venue = new PaperVenue(join(directory, 'venue.jsonl'), DEFAULT_SEED);
  const archive = fileArchive(join(directory, 'archive.jsonl'));
  const desk = await tradingDesk({ venue, archive, seed: DEFAULT_SEED, unattended: true }).open({
    home: join(directory, '.skein'),
  });

  try {
    const sessions = endlessSessions();
    const startedAt = Date.now();
    const hourly: { heapMb: number; handles: number }[] = [];
    for (let minute = 1; minute <= 60 * HOURS; minute++) {
      const batch = Array.from({ length: SESSIONS_PER_MINUTE }, () => sessions.next().value);
      await Promise.all(batch.map((session) => desk.send(Session, session, session.date)));
      await desk.settled();
      if (minute % 60 === 0) {
        hourly.push({ heapMb: liveHeapMb(), handles: process.getActiveResourcesInfo().length });
      }
      advanceTo(startedAt + minute * MINUTE_MS);
    }

    const sent = 60 * HOURS * SESSIONS_PER_MINUTE;
    const { count, dates, last } = await readValuations(desk);
    const { cash, positions } = await venue.account();
    const booked = last?.positions.map(({ symbol, size }) => ({ symbol, size }));
    if (last?.cash !== cash || !isDeepStrictEqual(booked, positions)) {
      throw new Error("the books differ from the venue's account");
    }

    const heapAfter = (hours: number): Measurement => ({
      name: `Heap and buffers after hour ${hours}`,
      unit: 'MB',
      samples: [hourly[hours - 1]!.heapMb],
    });
    const none = (name: string, value: number): Measurement => ({
      name,
      unit: '',
      samples: [value],
      target: { value: 0 },
    });
    return [
      { name: 'Sessions', unit: '', samples: [sent] },
      {
        name: 'Orders at the venue',
        unit: '',
        samples: [venue.log().filter(({ report }) => report !== null).length],
      },
      none('Sessions without a valuation', sent - dates),
      none('Sessions with two valuations', count - dates),
      none('Dead letters', (await desk.deadLetters()).length),
      ...[1, ...[0.25, 0.5, 0.75, 1].map((share) => Math.ceil(share * HOURS))].map(heapAfter),
      {
        name: 'Handles at the end of each hour',
        unit: '',
        samples: hourly.map(({ handles }) => handles),
      },
    ];
  } finally {
    await desk.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

/**
 * Returns a function that moves the wall clock forward to a time, and the monotonic clock by as
 * much.
 */
function takeOverClocks(): (time: number) => void {
  const wall = Date.now;
  const monotonic = performance.now.bind(performance);
  let offsetMs = 0;
  Date.now = () => wall() + offsetMs;
  performance.now = () => monotonic() + offsetMs;
  return (time) => void (offsetMs += Math.max(0, time - Date.now()));
}

/**
 * The sample's prices again and again, each time scaled to continue from the last close, on
 * consecutive dates.
 */
function* endlessSessions(): Generator<Session, never> {
  const bars = loadPrices().sessions.map((session) => session.bars[0]!);
  for (let day = 0, scale = 1; ; scale *= bars.at(-1)!.close / bars[0]!.close) {
    for (const { symbol, open, close } of bars) {
      const date = new Date(Date.UTC(2000, 0, 1) + day++ * DAY_MS).toISOString().slice(0, 10);
      yield { date, bars: [{ symbol, open: open * scale, close: close * scale }] };
    }
  }
}

function liveHeapMb(): number {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  collect();
  collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return (heapUsed + arrayBuffers) / 1e6;
}

async function readValuations(
  desk: RunningFleet,
): Promise<{ count: number; dates: number; last: Valuation | undefined }> {
  const dates: string[] = [];
  let last: Valuation | undefined;
  for (
    let page = await desk.outputs(0, 1000);
    page.length > 0;
    page = await desk.outputs(page.at(-1)!.number, 1000)
  ) {
    for (const { data } of page.map(({ message }) => message)) {
      if (Valuation.check(data)) dates.push((last = data).date);
    }
  }
  return { count: dates.length, dates: new Set(dates).size, last };
}
