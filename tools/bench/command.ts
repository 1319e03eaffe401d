/**
 * The published form of `skein`, as benches start it: the compiled program in a process of its own,
 * timed from outside.
 */
import { execFileSync, spawn } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const top = fileURLToPath(new URL('../../', import.meta.url));
const SAMPLE_MS = 50;

/** Returns the path of the bundled CLI, after rebuilding it if it is stale. */
export function compiled(): string {
  execFileSync(process.execPath, ['tools/build.ts'], { cwd: top, stdio: 'inherit' });
  return join(top, 'dist/surfaces/cli/bin.js');
}

export interface Ran {
  readonly wallMs: number;
  /** When the first byte came, on either stream. */
  readonly firstMs: number;
  readonly exitCode: number | null;
  readonly stdout: string;
  readonly stderr: string;
  /** Of everything that ran below it, itself included. */
  readonly cpuSeconds: number;
  /**
   * Of the process and of the Node it started itself (the warden), without what those started; null
   * where /proc is not.
   */
  readonly ownCpuSeconds: number | null;
  /**
   * Peak resident memory of the largest of those processes, as of the last sample; null where /proc
   * is not.
   */
  readonly peakBytes: number | null;
}

interface Sample {
  readonly cpuSeconds: number;
  readonly peakBytes: number;
}

/**
 * Starts a program and waits for its end. Its CPU time is what a shell around it is told by the
 * kernel.
 */
export function run(
  argv: readonly string[],
  cwd: string,
  env: NodeJS.ProcessEnv,
  sampleMs: number = SAMPLE_MS,
): Promise<Ran> {
  return new Promise((resolve, reject) => {
    const began = performance.now();
    const child = spawn('/bin/sh', ['-c', '"$@"; code=$?; times >&3; exit $code', 'sh', ...argv], {
      cwd,
      env,
      stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
    });
    const text = ['', '', ''];
    let firstMs = 0;
    for (const [index, stream] of [child.stdout!, child.stderr!, child.stdio[3]!].entries()) {
      stream.on('data', (chunk: Buffer) => {
        if (firstMs === 0 && index < 2) firstMs = performance.now() - began;
        text[index] += chunk.toString();
      });
    }
    const seen = new Map<number, Sample>();
    const timer = setInterval(() => sample(child.pid!, seen), sampleMs);
    child.once('error', reject);
    child.once('close', (exitCode) => {
      clearInterval(timer);
      const own = [...seen.values()].reduce((sum, each) => sum + each.cpuSeconds, 0);
      resolve({
        wallMs: performance.now() - began,
        firstMs,
        exitCode,
        stdout: text[0]!,
        stderr: text[1]!,
        cpuSeconds: cpuSecondsIn(text[2]!),
        ownCpuSeconds: seen.size === 0 ? null : own,
        peakBytes:
          seen.size === 0
            ? null
            : Math.max(...Array.from(seen.values(), ({ peakBytes }) => peakBytes)),
      });
    });
  });
}

/** The sum of what the shell's `times` printed. */
export function cpuSecondsIn(times: string): number {
  return [...times.matchAll(/(\d+)m([\d.]+)s/g)].reduce(
    (sum, [, m, s]) => sum + Number(m) * 60 + Number(s),
    0,
  );
}

/** CPU time and peak memory so far of the shell's child and of that child's Node children. */
function sample(shell: number, seen: Map<number, Sample>): void {
  const children = new Map<number, number[]>();
  const own = new Map<number, number>();
  const nodes = new Set<number>();
  let names: string[];
  try {
    names = readdirSync('/proc').filter((name) => /^\d+$/.test(name));
  } catch {
    return; // not on this system
  }
  for (const name of names) {
    try {
      const text = readFileSync(`/proc/${name}/stat`, 'utf8');
      const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
      const parent = Number(fields[1]);
      children.set(parent, [...(children.get(parent) ?? []), Number(name)]);
      // Ticks of 10 ms on every Linux.
      own.set(Number(name), (Number(fields[11]) + Number(fields[12])) / 100);
      if (/\((?:node|MainThread|skein)/.test(text)) nodes.add(Number(name));
    } catch {
      // gone meanwhile
    }
  }
  for (const host of children.get(shell) ?? []) {
    for (const pid of [host, ...(children.get(host) ?? []).filter((each) => nodes.has(each))]) {
      seen.set(pid, {
        cpuSeconds: own.get(pid) ?? 0,
        peakBytes: peakOf(pid) ?? seen.get(pid)?.peakBytes ?? 0,
      });
    }
  }
}

function peakOf(pid: number): number | null {
  try {
    const kilobytes = /^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1];
    return kilobytes === undefined ? null : Number(kilobytes) * 1024;
  } catch {
    return null; // it has ended
  }
}
