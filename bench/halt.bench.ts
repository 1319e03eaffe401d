/**
 * How quickly a halt from another process takes effect: on 30,000 members that wait for their
 * target time, and on the programs of a host whose event loop hangs. Baseline in the same run:
 * writing the halt durably, which every halt has to wait for.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { HaltRegister, openOperator } from '../src/runtime/embedded/index.ts';
import { correctHandler, simulateLeases } from '../test/platform/halt/leases.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import type { CommitSummary, Parked } from './halt/agents.ts';

const AGENTS = 30_000;
// With the resumes 60 orders in half a minute; some more, and the rule against stolen keys freezes
// everything.
const HALTS = 30;
const HANGS = 5;
const STORIES = 200; // of 20 s each, ten hosts in each
const PARTITIONED_MS_MAX = 2500;
const PATIENCE_MS = 10_000;

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => void setTimeout(resolve, ms));
}

async function until(holds: () => boolean): Promise<void> {
  const began = performance.now();
  while (!holds()) {
    if (performance.now() - began > PATIENCE_MS) throw new Error('nobody acknowledged');
    await pause(2);
  }
}

function nextOutput(child: ChildProcess): Promise<string> {
  return new Promise((resolve, reject) => {
    const onExit = (code: number | null): void => reject(new Error(`it ended with ${code}`));
    child.once('exit', onExit);
    child.stdout!.once('data', (chunk: Buffer) => {
      child.off('exit', onExit);
      resolve(chunk.toString().split('\n')[0]!);
    });
  });
}

export default async function haltBench(): Promise<Measurement[]> {
  const home = mkdtempSync(join(tmpdir(), 'skein-bench-halt-'));
  const children: ChildProcess[] = [];
  const path = join(home, 'halt.db');
  const operator = openOperator(join(home, 'operator.seed'));
  const register = new HaltRegister({ path, authority: operator.alone });
  const write = (names: number | null): number => {
    const common = { scope: 'global', by: operator.name, reason: 'bench', at: Date.now() };
    const appended = register.append(
      names === null
        ? { ...common, kind: 'halt', level: 'HALTED', names, share: 0 }
        : { ...common, kind: 'resume', level: null, names, share: 10 },
      operator.sign,
    );
    if (!appended.ok) throw new Error(appended.refusal.detail);
    return appended.order.epoch;
  };
  const start = (file: string, args: readonly string[]): ChildProcess => {
    const child = spawn(
      process.execPath,
      [fileURLToPath(new URL(file, import.meta.url)), ...args],
      {
        stdio: ['pipe', 'pipe', 'inherit'],
      },
    );
    children.push(child);
    return child;
  };
  try {
    const agents = start('./halt/agents.ts', [home, String(AGENTS)]);
    await nextOutput(agents);
    const ask = async <T>(what: 'park' | 'over'): Promise<T> => {
      agents.stdin!.write(`${what}\n`);
      return JSON.parse(await nextOutput(agents)) as T;
    };
    const durable: number[] = [];
    const acknowledged: number[] = [];
    let parked = 0;
    let late = 0;
    for (let n = 0; n < HALTS; n++) {
      const { target } = await ask<Parked>('park');
      await pause((n * 37) % 50); // at no fixed phase of the looks
      const began = performance.now();
      const epoch = write(null);
      durable.push(performance.now() - began);
      const silent = new Set(register.present().map(({ who }) => who));
      await until(() => {
        for (const { who } of register.acknowledged(epoch)) silent.delete(who);
        return silent.size === 0;
      });
      acknowledged.push(performance.now() - began);
      const at = Date.now();
      if (at < target) parked += 1;
      const left = register.acknowledged(epoch).flatMap((answer) => answer.left);
      if (left.length > 0) throw new Error(`not everybody stopped: ${left.join(', ')}`);
      const { committed, last } = await ask<CommitSummary>('over');
      if (last > at) late += committed;
      write(epoch);
    }
    const gone = new Promise((resolve) => void agents.once('exit', resolve));
    agents.stdin!.end();
    await gone;

    const hung: number[] = [];
    for (let n = 0; n < HANGS; n++) {
      const cwd = join(home, `hung-${n}`);
      mkdirSync(cwd);
      const slept = `9${process.pid}${n}`;
      const argv = ['sh', '-c', `echo here; sleep ${slept}`];
      const request = {
        record: join(cwd, 'p.jsonl'),
        sockets: join(home, 's'),
        halt: path,
        cwd,
        argv,
        report: false,
      };
      const host = start('../test/platform/halt/host.ts', [JSON.stringify(request)]);
      await nextOutput(host);
      const began = performance.now();
      const epoch = write(null);
      const hasLiveProcess = (): boolean => {
        const lines = execFileSync('ps', ['-axww', '-o', 'stat=,args='], {
          encoding: 'utf8',
        }).split('\n');
        return lines.some((line) => line.endsWith(`sleep ${slept}`) && !line.startsWith('Z'));
      };
      await until(() => !hasLiveProcess());
      hung.push(performance.now() - began);
      write(epoch);
      host.kill('SIGKILL');
    }
    const partitioned = Math.max(
      ...Array.from(
        { length: STORIES },
        (_, seed) => simulateLeases(seed, correctHandler).longestMs,
      ),
    );
    return [
      {
        name: 'Halt of 30,000 members, until acknowledged',
        unit: 'ms',
        samples: acknowledged,
        baseline: { name: 'durable write', samples: durable },
      },
      {
        name: `Commits after the acknowledgement, in ${HALTS} halts (${parked} before the target time)`,
        unit: '',
        samples: [late],
        target: { value: 0 },
      },
      { name: 'Halt of a hung host, until its programs are gone', unit: 'ms', samples: hung },
      {
        name: `Longest time that a partitioned host starts effects, ${STORIES * 10} simulated hosts in virtual time`,
        unit: 'ms',
        samples: [partitioned],
        target: { value: PARTITIONED_MS_MAX },
      },
    ];
  } finally {
    for (const child of children) child.kill('SIGKILL');
    register.close();
    await pause(300); // wardens of the killed hosts end what is left and go
    rmSync(home, { recursive: true, force: true });
  }
}
