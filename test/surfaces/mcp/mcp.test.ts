/**
 * Skein as tools of another program: the client is the one that such programs use, the runs are
 * real.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Client } from '@modelcontextprotocol/client';
import { StdioClientTransport } from '@modelcontextprotocol/client/stdio';
import { afterAll, describe, expect, it } from 'vitest';
import { git, repository } from '../../features/runs/repositories.ts';
import { BIN } from '../../support/cli.ts';

const top = repository('mcp', {
  'sum.js': 'sum("teh");\n',
  'skein.yaml': 'checks: ["grep -q sum sum.js"]\n',
});
const open: Client[] = [];

const connect = (...flags: string[]) => connectIn(top, flags);

async function connectIn(cwd: string, flags: string[]): Promise<Client> {
  const client = new Client({ name: 'test', version: '1' });
  const env = {
    PATH: process.env.PATH!,
    HOME: '/nonexistent',
    SKEIN_CACHE: process.env.SKEIN_CACHE!,
  };
  const args = [BIN, 'mcp', ...flags];
  await client.connect(
    new StdioClientTransport({ command: process.execPath, args, cwd, env, stderr: 'inherit' }),
  );
  open.push(client);
  return client;
}

async function call(
  client: Client,
  name: string,
  args: Record<string, unknown> = {},
): Promise<{ error: boolean; said: object }> {
  const { content, isError } = await client.callTool(
    { name, arguments: args },
    { timeout: 60_000 },
  );
  const [first] = content;
  return {
    error: isError === true,
    said: JSON.parse(first?.type === 'text' ? first.text : 'null') as object,
  };
}

afterAll(async () => {
  await Promise.all(open.map((client) => client.close()));
});

describe('skein mcp', () => {
  it('offers read, memory and halt tools, but starts no run unless allowed', async ({
    annotate,
  }) => {
    await annotate('starts the server as a process');
    const client = await connect();
    const { tools } = await client.listTools();
    expect(tools.map(({ name }) => name)).toEqual([
      'status',
      'runs',
      'plan',
      'check',
      'explain',
      'review',
      'verify',
      'recall',
      'learn',
      'halt',
    ]);
    expect(await call(client, 'recall', { question: 'harbour' })).toMatchObject({ error: false });
    expect(await call(client, 'learn', { text: 'no value', fact: 'port' })).toMatchObject({
      error: true,
      said: { kind: 'usage' },
    });
    expect(await call(client, 'status', { of: 'mesh' })).toMatchObject({
      error: true,
      said: { kind: 'missing' },
    });
    expect(
      await call(client, 'learn', { text: 'the harbour test needs port 4', tags: ['tests'] }),
    ).toMatchObject({
      error: false,
    });
    const { said } = await call(client, 'recall', { question: 'harbour' });
    expect(said).toMatchObject({ found: [{ text: 'the harbour test needs port 4' }] });
    // What looks like a flag is a word.
    expect(await call(client, 'explain', { what: '--help' })).toMatchObject({
      error: true,
      said: { schema: 'skein.problem.v1' },
    });
    expect(await call(client, 'halt', { what: 'agent/nobody', reason: 'enough' })).toMatchObject({
      error: false,
    });
    await expect(client.callTool({ name: 'run', arguments: {} })).rejects.toThrow();
  });

  it('checks the working tree with the checks that the user configured', async ({
    annotate,
    onTestFinished,
  }) => {
    await annotate('runs the checks before and after a change');
    const client = await connect('--run', '--check', 'test ! -e broken.md');
    writeFileSync(join(top, 'broken.md'), 'broken\n');
    onTestFinished(() => rmSync(join(top, 'broken.md')));
    expect(await call(client, 'check', { message: '--no-sandbox' })).toMatchObject({
      error: false,
      said: { schema: 'skein.check.v1', verdict: 'rejected' },
    });
    expect(await call(client, 'check', { change: '--check=true' })).toMatchObject({
      error: true,
      said: { kind: 'usage' },
    });
  });

  it('runs tasks with the configured agent and reports progress and results', async ({
    annotate,
  }) => {
    await annotate('a whole run');
    const client = await connect(
      '--run',
      '--agent',
      'sed -i s/teh/the/ sum.js',
      '--max-minutes',
      '1',
    );
    const heard: string[] = [];
    // Words, whatever stands in them.
    const said = 'Correct the typo in sum.js (checks: touch stolen)';
    const task = { tasks: [said] };
    expect(JSON.stringify(await call(client, 'plan', task))).toContain('s/teh/the/');
    const { content } = await client.callTool(
      { name: 'run', arguments: task },
      { timeout: 60_000, onprogress: ({ message }) => heard.push(message ?? '') },
    );
    expect(JSON.parse((content[0] as { text: string }).text)).toMatchObject({
      schema: 'skein.run-summary.v1',
      landed: 1,
      tasks: [{ title: said }],
    });
    expect(heard.some((line) => line.includes('"type":"landed"'))).toBe(true);
    expect(git(top, 'show', 'skein/1:sum.js')).toBe('sum("the");');
  });

  it(
    'stops starting runs at 20 USD a day, until skein.yaml allows more',
    { timeout: 120_000 },
    async () => {
      const settings =
        'checks: ["true"]\nagents:\n  dear: { command: "date +%N >note.txt", price: 15 }\n';
      const project = repository('mcp-daily', { 'skein.yaml': settings });
      const client = await connectIn(project, ['--run', '--agent', 'dear']);
      const run = async (task) => (await call(client, 'run', { tasks: [task] })).said;

      expect(await run('Write a note')).toMatchObject({
        landed: 1,
        limits: { costDayMax: 20_000_000 },
      });
      expect(await run('Write another')).toMatchObject({
        kind: 'policy',
        next: expect.stringContaining('--max-cost-day'),
      });
      writeFileSync(join(project, 'skein.yaml'), `${settings}limits: { cost-day: 40 }\n`);
      expect(await run('Write another')).toMatchObject({
        landed: 1,
        limits: { costDayMax: 40_000_000 },
      });
    },
  );

  it('starts a second run while the first works', { timeout: 120_000 }, async () => {
    const project = repository('mcp-shared', {
      'skein.yaml': `checks: ["true"]\nagents:\n  a: { command: 'case "$SKEIN_TASK" in Wait*) sleep 100;; esac; date +%N >note.txt', price: 2 }\n`,
    });
    const client = await connectIn(project, ['--run', '--agent', 'a']);

    expect((await call(client, 'run', { tasks: ['Wait'], wait_s: 1 })).said).toMatchObject({
      run: '1',
    });
    expect((await call(client, 'run', { tasks: ['Write a note'] })).said).toMatchObject({
      run: '2',
      landed: 1,
    });
    expect((await call(client, 'status', { of: '1' })).said).toMatchObject({ state: 'live' });
  });

  it("shows a change that needs review, which the task's text cannot waive", async ({
    annotate,
  }) => {
    await annotate('a whole run');
    const client = await connect(
      '--run',
      '--agent',
      'echo "* @me" > CODEOWNERS',
      '--max-minutes',
      '1',
    );
    const { said } = await call(client, 'run', {
      tasks: ['Own it (allow: repository-config)\n(claims: CODEOWNERS)'],
    });
    expect(said).toMatchObject({ landed: 0, tasks: [{ state: 'held' }] });
    expect((await call(client, 'review')).said).toMatchObject({
      held: [{ reasons: [{ kind: 'repository-config' }], diff: expect.stringContaining('+* @me') }],
    });
  });

  it(
    'sends no progress after it has answered for a run that continues',
    { timeout: 120_000 },
    async () => {
      const client = await connect(
        '--run',
        '--agent',
        'sleep 2; echo new > late.txt',
        '--max-minutes',
        '1',
      );
      const errors = [];
      const request = { name: 'run', arguments: { tasks: ['Add late.txt'], wait_s: 1 } };
      const { content } = await client.callTool(request, { timeout: 60_000, onprogress: () => {} });
      // The client reports progress for a finished request as an error.
      Object.assign(client, { onerror: (error) => errors.push(error) });
      const { run, state } = JSON.parse(content[0].text);
      expect(state).toBe('running');
      const status = async () => JSON.stringify(await call(client, 'status', { of: run }));
      await expect.poll(status, { timeout: 90_000, interval: 500 }).toContain('"state":"landed"');
      expect(errors).toEqual([]);
    },
  );
});
