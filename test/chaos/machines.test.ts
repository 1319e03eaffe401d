/**
 * Halts across machines: directories that share nothing but a command by which one speaks to the
 * other, in real processes. The one that holds the halt record is halted, stopped and killed; what
 * counts is when the last effect began at those that follow it.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openHost, type OpenHost } from '../../src/entry/index.ts';
import type { Actor } from '../../src/core/ports/index.ts';
import { HaltRegister, openOperator, type Operator } from '../../src/runtime/embedded/index.ts';
import { Note } from '../runtime/bus/terms.ts';
import { BIN } from '../support/cli.ts';
import { until } from '../support/poll.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const SKEIN = [process.execPath, BIN] as const;
const PULSE_MS = 10;

let top = '';
let holder: { readonly register: HaltRegister; readonly operator: Operator };
const children: ChildProcess[] = [];
const closing: (() => unknown)[] = [];

const place = (home: string): typeof holder => {
  const operator = openOperator(join(home, 'operator.seed'));
  const register = new HaltRegister({ path: join(home, 'halt.db'), authority: operator.alone });
  closing.push(() => register.close());
  return { operator, register };
};

beforeEach(() => {
  top = temporaryDirectory('machines');
  holder = place(join(top, 'holder'));
});
afterEach(async () => {
  for (const child of children.splice(0)) process.kill(-child.pid!, 'SIGKILL');
  for (const close of closing.splice(0).toReversed()) await close();
});

function order(kind: 'halt' | 'resume', names: number | null = null): void {
  const { register, operator } = holder;
  const what =
    kind === 'halt'
      ? ({ level: 'HALTED', share: 0 } as const)
      : ({ level: null, share: 10 } as const);
  const draft = {
    scope: 'global',
    kind,
    names,
    by: operator.name,
    reason: 'test',
    at: Date.now(),
    ...what,
  } as const;
  expect(register.append(draft, operator.sign)).toMatchObject({ ok: true });
}

interface Machine {
  readonly host: OpenHost;
  /** When effects began. */
  readonly effects: number[];
  /** The process that serves its leases where the record is held. */
  readonly server: () => number;
  /** Nobody answers there any more. */
  readonly close: () => void;
}

/** A host that begins an effect every few milliseconds, and the process that follows beside it. */
async function machine(name: string, ...flags: string[]): Promise<Machine> {
  const [home, pid, closed] = ['', '.pid', '.closed'].map((end) => join(top, name + end)) as [
    string,
    string,
    string,
  ];
  const serve = `test ! -e ${closed} && echo $$ > ${pid} && exec ${SKEIN.join(' ')} lease serve --home ${join(top, 'holder')}`;
  const follow = [...SKEIN.slice(1), 'lease', 'follow', serve, '--home', home, ...flags];
  const child = spawn(SKEIN[0], follow, { stdio: ['ignore', 'pipe', 'inherit'], detached: true });
  children.push(child);
  await new Promise((resolve) => child.stdout.once('data', resolve));
  const effects: number[] = [];
  let fence = 0;
  const actor: Actor = {
    name: 'pulse',
    recordVersion: 1,
    contracts: [Note],
    load() {},
    handle(input, _, out) {
      if (input.kind !== 'message') return;
      fence += 1;
      out.perform(`beat ${fence}`, {
        name: 'beat',
        kind: 'idempotent',
        payload: null,
        fence,
        attempt: 1,
        deadline: null,
      });
    },
    query: () => null,
  };
  const beat = async (): Promise<null> => (effects.push(performance.now()), null);
  const host = await openHost({
    realm: 'r',
    name,
    home,
    peers: 'none',
    rooms: [() => actor],
    rules: [{ kind: 'effect', name: 'beat' }],
    activities: { table: { beat } },
  });
  closing.push(() => host.close());
  const pulse = setInterval(() => void host.say(Note, { n: 1 }).catch(() => {}), PULSE_MS);
  closing.push(() => clearInterval(pulse));
  return {
    host,
    effects,
    server: () => Number(readFileSync(pid, 'utf8')),
    close: () => writeFileSync(closed, ''),
  };
}

describe('a machine that follows the halts of another one', () => {
  it('halts and resumes with that machine, and stops itself when its lease expires', async ({
    annotate,
  }) => {
    await annotate('waits until two leases of 2 s are over');
    const machines = await Promise.all([machine('asks'), machine('hears', '--clock-bound', '50')]);
    const beating = (each: Machine): boolean =>
      performance.now() - (each.effects.at(-1) ?? -Infinity) < 5 * PULSE_MS;
    await until(() => machines.every(beating), { what: 'both work' });

    order('halt');
    await until(() => !machines.some((each) => performance.now() - each.effects.at(-1)! < 300), {
      what: 'both stand still',
    });

    order('resume', 1);
    await until(() => machines.every(beating), { what: 'both go on' });

    const [stopped, killed] = machines;
    killed.close();
    process.kill(stopped.server(), 'SIGSTOP');
    process.kill(killed.server(), 'SIGKILL');
    await until(() => !machines.some((each) => performance.now() - each.effects.at(-1)! < 1000), {
      what: 'both stand still',
    });

    // What it missed holds before it may go on.
    order('halt');
    process.kill(stopped.server(), 'SIGCONT');
    await until(() => holder.register.acknowledged(3).length === 1, {
      what: 'it has heard the halt',
    });
    expect(beating(stopped)).toBe(false);
    order('resume', 3);
    await until(() => beating(stopped), { what: 'the one that hears again goes on' });
    expect(beating(killed)).toBe(false);
  });
});
