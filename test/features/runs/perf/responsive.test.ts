import { spawn } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { callHost, repositoryPlaces } from '../../../../src/runtime/embedded/index.ts';
import { CALCULATOR, repository } from '../repositories.ts';
import { BIN } from '../../../support/cli.ts';

const PRINTER = `node -e 'let n=0;const u=Date.now()+1500;(function p(){for(let i=0;i<40;i++)console.log(++n+" ".repeat(200));Date.now()<u&&setTimeout(p,2)})()'; echo "// noted" >> "$SKEIN_FILES"`;
const TASKS = ['sum.js', 'product.js', 'a.js', 'b.js']
  .map((file, i) => `- [ ] Note (id: t${i}, claims: ${file})`)
  .join('\n');

interface Status {
  readonly lagP99Ms: number;
}

describe('the main loop of a host', () => {
  it('answers status requests while four agents print as fast as they can', async ({
    annotate,
  }) => {
    await annotate('four agents print for 1.5 s each and are checked');
    const top = repository('responsive', {
      ...CALCULATOR,
      'skein.yaml': `checks: ["grep -q sum sum.js"]\nagents:\n  printer: { command: ${JSON.stringify(PRINTER)}, price: 0 }\n`,
      'tasks.md': `${TASKS}\n`,
    });
    const argv = [BIN, 'run', 'tasks.md', '-a', 'printer', '--max-agents', '4', '--json'];
    const child = spawn(process.execPath, argv, {
      cwd: top,
      env: process.env,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const output = { out: '', err: '' };
    child.stdout.on('data', (chunk: Buffer) => (output.out += chunk.toString()));
    const asked: Promise<void>[] = [];
    let last: Status | null = null;
    // Each line that it prints is a moment to ask: the run goes on, nobody sleeps.
    child.stderr.on('data', (chunk: Buffer) => {
      output.err += chunk.toString();
      const asking = callHost(repositoryPlaces(top).hostFile('1'), { verb: 'status' }, 30_000).then(
        (reply) => {
          if (reply.kind === 'answer' && reply.answer.ok) last = reply.answer as unknown as Status;
        },
      );
      asked.push(asking);
    });
    const code = await new Promise((resolve) => child.once('close', resolve));
    await Promise.all(asked);
    expect(code, output.err).toBe(0);
    expect(last).not.toBeNull();
    expect(last!.lagP99Ms).toBeGreaterThanOrEqual(0); // its size belongs in a benchmark
    expect(JSON.parse(output.out)).toMatchObject({ schema: 'skein.run-summary.v1' });
  });
});
