import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { command, worker } from '../../../../src/features/fleet/external/index.ts';
import { agent } from '../../../../src/features/fleet/engine/index.ts';
import { defineContract } from '../../../../src/core/protocol/index.ts';
import { eventually } from '../../../support/poll.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { Ask, isRunning, Job, Note, open, outputsOf } from './fleets.ts';

const sh = (script: string, ...words: string[]) => ['sh', '-c', script, 'sh', ...words];
/** Ignores SIGTERM, and writes its own id and its child's to the file. */
const stubborn = (file: string) =>
  sh('trap "" TERM; sleep 600 & echo $$ $! > "$1.part"; mv "$1.part" "$1"; wait', file);
const pidsIn = (file: string) =>
  eventually(() => readFileSync(file, 'utf8').split(' ').map(Number));

describe('an agent that runs a program with command()', { timeout: 60_000 }, () => {
  it("passes the message's text to the program unchanged, and its metadata in environment variables", async () => {
    const text = `$(exit 1) \`x\` "ü" \n ${'y'.repeat(300_000)}`;
    const script =
      'printf \'{"text":"%s"}\' "$SKEIN_AGENT $SKEIN_CONTRACT $SKEIN_ATTEMPT $SKEIN_CORRELATION_ID $SKEIN_IDEMPOTENCY_KEY $OWN $1"';
    const meta = agent(
      'meta',
      { inputs: [Job], outputs: [Note] },
      command(sh(script, '$HOME;*'), { env: { OWN: 'own' } }),
    );
    const app = await open({ agents: [agent('echo', { offers: [Ask] }, command(['cat'])), meta] });
    expect((await app.call(Ask, { text })).text === text).toBe(true);
    await app.send(Job, { text });
    expect(await outputsOf(app)).toEqual([
      { text: expect.stringMatching(/^meta test.intent.job.v1 1 [0-9a-f]{32} \S+ own \$HOME;\*$/) },
    ]);
  });

  it('emits several outputs when the program prints a list of contracts and their data', async () => {
    const Count = defineContract('test.event.count.v1', z.object({ n: z.number() }));
    const answer = JSON.stringify([
      { contract: Count.type, data: { n: 1.5 } },
      { contract: Note.type, data: { text: 'a' } },
    ]);
    const app = await open({
      agents: [agent('both', { inputs: [Job], outputs: [Note, Count] }, command(['echo', answer]))],
    });
    await app.send(Job, { text: '' });
    expect(await outputsOf(app)).toEqual([{ n: 1.5 }, { text: 'a' }]);
  });

  it.each([
    [sh('echo busy >&2; exit 1'), 2, 'exited with code 1: busy'],
    [sh('kill -9 $$'), 2, 'killed by SIGKILL'],
    [sh('exit 65'), 1, 'exited with code 65'],
    [['skein-no-such-program'], 1, 'the program was not found'],
    [['echo', 'hello'], 1, 'did not answer with JSON'],
    [['echo', '{"text":"","id":9007199254740993}'], 1, 'would be rounded'],
    [['echo', '{"text":1}'], 1, '/text'],
    [['true'], 1, 'gave no result'],
    [['yes'], 1, 'wrote more than 16777216 bytes'],
  ])('%j fails after %d attempts', async (argv, failed, cause) => {
    const app = await open({
      agents: [agent('bad', { offers: [Ask], maxAttempts: 2 }, command(argv))],
    });
    await expect(app.call(Ask, { text: '' })).rejects.toThrow(cause);
    expect((await app.status()).agents).toMatchObject([{ failed }]);
  });

  it('ends the whole process group when the message is cancelled', async () => {
    const file = join(temporaryDirectory('fleet'), 'pids');
    const app = await open({ agents: [agent('slow', { inputs: [Job] }, command(stubborn(file)))] });
    const { id } = await app.send(Job, { text: '' });
    const pids = await pidsIn(file);
    expect(pids.filter(isRunning)).toHaveLength(2);
    await app.cancel(id);
    await eventually(() => expect(pids.filter(isRunning)).toEqual([]));
  });

  it('refuses a command line as one string, and unknown options', () => {
    expect(() => command('ls -l')).toThrow('no shell interprets');
    expect(() => command([])).toThrow('at least 1');
    expect(() => worker(['x'], { call: [] })).toThrow('did you mean "calls"');
  });
});

describe.each([
  ['command', command],
  ['worker', worker],
])('%s()', { timeout: 60_000 }, (name, make) => {
  it('leaves no process after close', async () => {
    const file = join(temporaryDirectory('fleet'), 'pids');
    const app = await open({ agents: [agent('slow', { inputs: [Job] }, make(stubborn(file)))] });
    await app.send(Job, { text: '' });
    const pids = await pidsIn(file);
    await app.close();
    expect(pids.filter(isRunning)).toEqual([]);
  });

  it('leaves no process after kill -9 of the fleet', async () => {
    const directory = temporaryDirectory('fleet');
    const file = join(directory, 'pids');
    const words = [
      join(import.meta.dirname, 'killed-fleet.ts'),
      name,
      join(directory, '.skein'),
      ...stubborn(file),
    ];
    const child = spawn(process.execPath, words, { stdio: 'inherit' });
    onTestFinished(() => void child.kill('SIGKILL'));
    const pids = await pidsIn(file);
    expect(pids.filter(isRunning)).toHaveLength(2);
    child.kill('SIGKILL');
    await eventually(() => expect(pids.filter(isRunning)).toEqual([]));
  });
});
