/**
 * `skein drill`: a rehearsal that shows whether halting works on this machine. It starts real
 * processes, but real work is not affected: the drill has its own process supervisor and its own
 * halt record (the log of signed halt orders). Its orders are signed with the operator's key. Each
 * step is timed, and the halt record and the timings are kept as evidence.
 */
import { supervisorName } from './supervisor-name.ts';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { HaltRecords } from '../../core/host/index.ts';
import { type HaltOrder, haltId } from '../../core/protocol/index.ts';
import {
  connectSupervisor,
  HaltRecordError,
  HaltRegister,
  haltPort,
  type Places,
} from '../../runtime/embedded/index.ts';
import { KeysError } from '../../core/ports/index.ts';
import { openHome } from './halts.ts';
import { refuse } from '../problem.ts';
import type { DrillReport } from './types.ts';
import type { Outcome } from '../types.ts';

const AGENTS = 3;
const STOPPED_MS_MAX = 1000; // the deadline for stopping, even if the host hangs
const DURABLE_MS_MAX = 250;
const START_MS_MAX = 15_000;
const POLL_MS = 5;

type Step = DrillReport['steps'][number];

/**
 * Halts and resumes three dummy agents, and reports whether each step succeeded within its
 * deadline.
 */
export async function drill(places: Places): Promise<Outcome<DrillReport>> {
  const cleanups: (() => unknown)[] = [];
  try {
    const operator = openHome(places);
    const home = freshDirectory(join(places.home, 'drills'));
    const path = join(home, 'halt.db');
    // The drill's own halt record, in which the operator's key is the only authority.
    const register = new HaltRegister({ path, authority: operator.alone });
    cleanups.push(() => register.close());

    const scopes = ['run/drill'];
    const halt = { path, scopes, who: supervisorName('run/drill') };
    const startSupervisor = (): ReturnType<typeof connectSupervisor> =>
      connectSupervisor({
        run: 'drill',
        record: join(places.workspaces('drill'), 'processes.jsonl'),
        halt,
      });
    const supervisor = await startSupervisor();
    cleanups.push(() => supervisor.close());

    const steps: Step[] = [];
    // Runs one step of the drill and records it. The step passes if `act` returns true within
    // `msMax`; null means no deadline.
    const runStep = async (
      step: string,
      msMax: number | null,
      act: () => boolean | Promise<boolean>,
    ): Promise<void> => {
      const began = performance.now();
      const ok = await act();
      const ms = Math.round(performance.now() - began);
      steps.push({ step, ms, msMax, ok: ok && (msMax === null || ms <= msMax) });
    };

    const options = {
      cwd: home,
      env: { PATH: process.env.PATH ?? '' },
      timeoutMs: 60_000,
      keepBytes: 1024,
      outputBytesMax: 1024,
    };

    // Appends a signed order, and returns it or the reason why it was rejected. In a resume,
    // `names` is the epoch of the halt to lift, and `share` is the percentage of agents that may
    // run at first.
    const appendOrder = (
      kind: 'halt' | 'resume',
      scope: string,
      haltedEpoch: number | null = null,
    ): HaltOrder | string => {
      const level = kind === 'halt' ? 'HALTED' : null;
      const share = kind === 'halt' ? 0 : 10;
      const reason = 'a drill';
      const draft = {
        scope,
        kind,
        level,
        names: haltedEpoch,
        share,
        by: operator.name,
        reason,
        at: Date.now(),
      } as const;
      const appended = register.append(draft, operator.sign);
      return appended.ok ? appended.order : appended.refusal.detail;
    };

    const running = Array.from({ length: AGENTS }, (_, n) =>
      supervisor.exec(['sh', '-c', 'sleep 60 & wait'], {
        ...options,
        label: `agent ${n + 1}`,
        scopes: [`agent/${n + 1}`],
      }),
    );
    const hasProcessCount = async (count: number): Promise<boolean> =>
      (await supervisor.status()).processes.length === count;
    await runStep(`${AGENTS} agents start`, START_MS_MAX, () =>
      waitUntil(() => hasProcessCount(AGENTS), START_MS_MAX),
    );
    await runStep('halting agent/1 stops only that agent', STOPPED_MS_MAX, async () => {
      if (typeof appendOrder('halt', 'agent/1') === 'string') return false;
      return (await running[0]!).ended === 'cancelled' && (await hasProcessCount(AGENTS - 1));
    });

    let epoch = 0;
    await runStep('a halt of all agents is written to disk', DURABLE_MS_MAX, () => {
      const order = appendOrder('halt', 'run/drill');
      if (typeof order === 'string') return false;
      epoch = order.epoch;
      return true;
    });
    await runStep('every agent stopped', STOPPED_MS_MAX, async () =>
      (await Promise.all(running)).every((ended) => ended.ended === 'cancelled'),
    );
    // Agent 1 was already stopped. `left` lists the agents that could not be stopped.
    await runStep('every agent acknowledged by name', STOPPED_MS_MAX, () =>
      waitUntil(
        () =>
          register
            .acknowledged(epoch)
            .some(({ stopped, left }) => stopped.length === AGENTS - 1 && left.length === 0),
        STOPPED_MS_MAX,
      ),
    );

    // Checks both places that enforce a halt: the supervisor, and the halt state (`HaltRecords`)
    // that a host consults before each effect.
    await runStep('nothing starts while halted', null, async () => {
      const refused = await supervisor.exec(['true'], { ...options, label: 'late' });
      const port = haltPort({ register, clock: { monotonic: () => performance.now() } });
      const records = new HaltRecords();
      await new Promise<void>((resolve) => {
        port.read((_, all) => {
          for (const one of all) records.merge(one);
          records.complete();
          resolve();
        });
      });
      // `continuing` asks about work that is already in progress, which this halt must refuse too.
      return (
        refused.ended === 'not-started' &&
        records.refusal(scopes, 'continuing', port.lease(), performance.now()) !== null
      );
    });

    await runStep(
      'a resume lifts the halt',
      null,
      () => typeof appendOrder('resume', 'run/drill', epoch) !== 'string',
    );
    await runStep(
      'a repeated resume is rejected',
      null,
      () => typeof appendOrder('resume', 'run/drill', epoch) === 'string',
    );
    await supervisor.close();
    await runStep('agents run again', START_MS_MAX, async () => {
      const next = await startSupervisor();
      cleanups.push(() => next.close());
      return (await next.exec(['true'], { ...options, label: 'after' })).ended === 'exit';
    });

    const report = { sound: steps.every(({ ok }) => ok), steps, evidence: home };
    writeFileSync(
      join(home, 'drill.json'),
      `${JSON.stringify({ ...report, halt: haltId(epoch), by: operator.name }, null, 2)}\n`,
    );
    return { ok: true, value: report };
  } catch (error) {
    if (!(error instanceof HaltRecordError || error instanceof KeysError)) throw error;
    return refuse({
      kind: 'missing',
      what: error.message,
      next: 'fix the error and run skein drill again; until then a halt may not work',
    });
  } finally {
    for (const close of cleanups.toReversed()) await close();
  }
}

/** Creates and returns the next numbered subdirectory of `parent`: `1`, `2`, and so on. */
function freshDirectory(parent: string): string {
  mkdirSync(parent, { recursive: true });
  const taken = readdirSync(parent).map(Number).filter(Number.isSafeInteger);
  const path = join(parent, String(Math.max(0, ...taken) + 1));
  mkdirSync(path);
  return path;
}

async function waitUntil(
  condition: () => boolean | Promise<boolean>,
  msMax: number,
): Promise<boolean> {
  const began = performance.now();
  while (!(await condition())) {
    if (performance.now() - began > msMax) return false;
    await new Promise((resolve) => void setTimeout(resolve, POLL_MS));
  }
  return true;
}
