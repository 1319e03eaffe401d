/**
 * The halt record of a repository in real files, between real processes: what the warden does when
 * nobody else can.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import {
  type HaltAppendResult,
  haltPort,
  HaltRegister,
  openOperator,
  type Operator,
  watchHalts,
} from '../../../src/runtime/embedded/index.ts';
import { LEASE_LIFE } from '../../../src/core/protocol/index.ts';
import { alive, uniqueSleepSeconds, world, type World } from '../../runtime/supervisor/world.ts';
import { until } from '../../support/poll.ts';
import type { HostRequest } from './host.ts';

let place: World;
let path: string;
let operator: Operator;
let register: HaltRegister;
const children = new Set<ChildProcess>();

beforeEach(() => {
  place = world();
  path = join(place.home, 'halt.db');
  operator = openOperator(join(place.home, 'operator.seed'));
  register = new HaltRegister({ path, authority: operator.alone });
});
afterEach(() => {
  for (const child of children) child.kill('SIGKILL');
  children.clear();
  register.close();
  place.remove();
});

function order(
  kind: 'halt' | 'resume',
  names: number | null = null,
  scope = 'run/1',
  from = register,
): HaltAppendResult {
  const level = kind === 'halt' ? 'HALTED' : null;
  const share = kind === 'halt' ? 0 : 10;
  const draft = {
    scope,
    kind,
    level,
    names,
    share,
    by: operator.name,
    reason: 'test',
    at: Date.now(),
  } as const;
  return from.append(draft, operator.sign);
}

function startHost(
  argv: readonly string[],
  report = false,
): { readonly child: ChildProcess; readonly line: Promise<string> } {
  const request: HostRequest = {
    record: place.record,
    sockets: place.sockets,
    halt: path,
    cwd: place.options.cwd,
    argv,
    report,
  };
  const entry = fileURLToPath(new URL('./host.ts', import.meta.url));
  const child = spawn(process.execPath, [entry, JSON.stringify(request)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  children.add(child);
  return {
    child,
    line: new Promise((resolve, reject) => {
      child.stdout.once('data', (chunk: Buffer) => resolve(chunk.toString().split('\n')[0]!));
      child.once('exit', (code) =>
        reject(new Error(`the host ended with ${code} and said nothing`)),
      );
    }),
  };
}

describe('the halt record', () => {
  it('is append-only and identical for all readers, with a unique epoch for each entry', () => {
    const other = new HaltRegister({ path });
    expect(
      [order('halt'), order('halt', null, 'global', other), order('halt')].map(
        (one) => one.ok && one.order.epoch,
      ),
    ).toEqual([1, 2, 3]);
    expect(other.read().inForce(['global', 'run/1'])).toHaveLength(3);
    other.close();
    const raw = new DatabaseSync(path);
    for (const statement of [
      'DELETE FROM halt_order',
      "UPDATE halt_order SET value = '{}'",
      "UPDATE authority SET value = '{}'",
    ]) {
      expect(() => raw.exec(statement)).toThrow('only grows');
    }
    raw.close();
  });

  it('halts everything if it contains an unsigned entry', () => {
    expect(order('halt')).toMatchObject({ ok: true });
    const raw = new DatabaseSync(path);
    const forged = {
      epoch: 2,
      scope: 'run/1',
      kind: 'resume',
      level: null,
      names: 1,
      share: 10,
      by: 'x',
      reason: '',
      at: 1,
    };
    raw.prepare('INSERT INTO halt_order VALUES (2, ?, ?)').run(JSON.stringify(forged), '[]');
    raw.close();
    expect(
      register
        .read()
        .inForce(['global', 'run/1'])
        .map((one) => one.order.scope),
    ).toEqual(['run/1', 'global']);
    // A person looked and says go on.
    expect(order('resume', 2, 'global')).toMatchObject({ ok: true });
    expect(order('resume', 1)).toMatchObject({ ok: true });
    expect(register.read().inForce(null)).toEqual([]);
  });

  it("keeps only a participant's first acknowledgement of a halt", () => {
    const ack = { epoch: 1, who: 'warden run/1', at: 1, stopped: ['a'], left: [], detail: '' };
    register.acknowledge(ack);
    register.acknowledge({ ...ack, stopped: [] });
    expect(register.acknowledged(1)).toEqual([ack]);
  });

  it('permits no work later than one lease after its last successful read', () => {
    let now = 0;
    const port = haltPort({ register, clock: { monotonic: () => now } });
    expect(port.lease()).toEqual({ until: LEASE_LIFE, epoch: 0 });
    now = 500;
    expect(port.lease()!.until).toBe(500 + LEASE_LIFE);
    register.close();
    now = 5000;
    expect(port.lease()!.until).toBeLessThan(now);
  });

  it('permits no work after it is deleted or replaced', async () => {
    vi.useFakeTimers();
    const said: string[] = [];
    const watch = watchHalts(
      { path, who: 'host run/1' },
      { halt: () => [], left: () => [], blind: (why) => said.push(why) },
    );
    rmSync(path);
    new HaltRegister({ path }).close();
    vi.advanceTimersByTime(LEASE_LIFE + 100);
    expect(said).toEqual([expect.stringContaining('removed or replaced')]);
    expect(() => register.read()).toThrow('removed or replaced');
    vi.useRealTimers();
    await watch.close();
  });
});

describe('a halt', () => {
  it("kills every process and is acknowledged even while the host's event loop is blocked", async ({
    annotate,
  }) => {
    await annotate('starts a host that hangs, its warden and a program');
    const slept = uniqueSleepSeconds();
    await startHost(['sh', '-c', `echo here; sleep ${slept} & sleep ${slept}`]).line;
    expect(alive(slept).length).toBeGreaterThanOrEqual(2);
    expect(order('halt')).toMatchObject({ ok: true });
    await until(() => alive(slept).length === 0, { what: 'the programs are gone' });
    await until(() => register.acknowledged(1).length === 1, {
      what: 'the supervisor has acknowledged',
    });
    const [ack] = register.acknowledged(1);
    expect(ack).toMatchObject({ who: 'warden run/1', left: [] });
    expect(ack!.stopped.map((name) => name.slice(0, 8))).toEqual(['agent a ']);
  });

  it('that was recorded while no host ran stops the next host before it starts a process', async ({
    annotate,
  }) => {
    await annotate('starts a host and its warden');
    expect(order('halt', null, 'global')).toMatchObject({ ok: true });
    const marked = join(place.home, 'ran');
    const told = JSON.parse(await startHost(['touch', marked], true).line) as {
      ended: string;
      error: string;
    };
    expect(told).toMatchObject({
      ended: 'not-started',
      error: expect.stringContaining('halt/1 (HALTED global)') as unknown,
    });
    expect(existsSync(marked)).toBe(false);
    expect(order('resume', 1, 'global')).toMatchObject({ ok: true });
    await until(() => [...children].every((child) => child.exitCode !== null), {
      what: 'the first host is gone',
    });
    expect(JSON.parse(await startHost(['touch', marked], true).line)).toMatchObject({
      ended: 'exit',
    });
    expect(existsSync(marked)).toBe(true);
  });
});
