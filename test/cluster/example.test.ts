/** `npm run start:cluster`. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readlinkSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { until } from '../support/poll.ts';
import { hasCluster } from './cluster.ts';

const MAIN = fileURLToPath(new URL('../../examples/cluster/main.ts', import.meta.url));

function start() {
  const child = spawn(process.execPath, [MAIN]);
  const demo = { child, output: '', ended: once(child, 'close').then(([code]) => code) };
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (data) => (demo.output += data));
  }
  onTestFinished(async () => void (await (child.kill(), demo.ended)));
  return demo;
}

/** Every process of the demo has its working directory in the demo's. */
function leftovers({ output }) {
  const [, directory] = /127\.0\.0\.1, in (\S+)/.exec(output);
  const processes = (existsSync('/proc') ? readdirSync('/proc') : []).filter((pid) => {
    try {
      return readlinkSync(`/proc/${pid}/cwd`).startsWith(directory);
    } catch {
      return false;
    }
  });
  return [...processes, ...(existsSync(directory) ? [directory] : [])];
}

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, the cluster demo', () => {
  it('finishes the tickets of a killed node once, on the other nodes', async () => {
    const demo = start();
    expect(await demo.ended, demo.output).toBe(0);
    expect(demo.output).toMatch(/\d+ opened on a, resolved on [bc]/);
    expect(demo.output).not.toContain('resolved on a');
    expect(demo.output).toMatch(
      /Result: 30 of 30 tickets finished: 0 lost, 0 finished twice\. The takeover took [\d.]+ s\.\n$/,
    );
    expect(leftovers(demo)).toEqual([]);
  });

  it('leaves no process and no file after Ctrl-C', async () => {
    const demo = start();
    await until(() => demo.output.includes('Starting three nodes') || demo.child.exitCode !== null);
    expect(leftovers(demo)).not.toEqual([]);
    demo.child.kill('SIGINT');
    expect(await demo.ended, demo.output).toBe(130);
    expect(leftovers(demo)).toEqual([]);
  });
});
