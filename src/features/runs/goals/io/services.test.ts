import { existsSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../test/support/temporary.ts';
import { direct } from '../../../../runtime/embedded/exec.ts';
import { createServices, type Services } from './services.ts';

let home: string;
let running: Services | null = null;

beforeEach(async () => {
  home = temporaryDirectory('services');
});

afterEach(async () => {
  await running?.close();
  running = null;
});

/** A program that answers each connection with the number of its process. */
const ANSWERS = `
import { createServer } from 'node:net';
import { appendFileSync } from 'node:fs';
appendFileSync(process.argv[2], 'started\\n');
createServer((socket) => socket.end(String(process.pid))).listen(process.env.SKEIN_SERVICE_ECHO, () => console.log('listening'));
`;

async function open(text: string): Promise<Services> {
  const program = join(home, 'service.mjs');
  await writeFile(program, text);
  const specs = [{ name: 'echo', argv: [process.execPath, program, join(home, 'starts')] }];
  running = createServices({
    run: '1',
    repository: home,
    specs,
    sandbox: 'none',
    exec: direct,
    env: process.env,
  });
  return running;
}

function ask(path: string): Promise<string> {
  return new Promise((resolve, reject) => {
    let said = '';
    connect(path)
      .on('data', (chunk) => (said += chunk.toString()))
      .on('end', () => resolve(said))
      .on('error', reject);
  });
}

it("a goal's background service starts once, on its first request, and stops with the run", async () => {
  const all = await open(ANSWERS);
  const [first, second] = await Promise.all([all.variables(), all.variables()]);
  expect(second).toEqual(first);
  const socket = first.SKEIN_SERVICE_ECHO!;
  const pid = Number(await ask(socket));
  expect(Number(await ask(socket))).toBe(pid);
  expect(readFileSync(join(home, 'starts'), 'utf8')).toBe('started\n');
  await all.close();
  expect(() => process.kill(pid, 0)).toThrow('ESRCH');
  expect(existsSync(socket)).toBe(false);
});

it('a crashed service is restarted a limited number of times, after which callers continue without it', async () => {
  const all = await open(
    "import { appendFileSync } from 'node:fs'; appendFileSync(process.argv[2], 'started\\n');",
  );
  for (let i = 0; i < 8; i++) expect(await all.variables()).toEqual({});
  expect(readFileSync(join(home, 'starts'), 'utf8').split('\n')).toHaveLength(6); // five starts
});
