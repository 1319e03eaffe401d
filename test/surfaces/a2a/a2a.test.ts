/** Skein as an agent among others: the client is the official one, the runs are real. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { type Message, TaskState, type Task } from '@a2a-js/sdk';
import {
  type Client,
  ClientFactory,
  ClientFactoryOptions,
  JsonRpcTransportFactory,
} from '@a2a-js/sdk/client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { RunSummary } from '../../../src/surfaces/shared/schema.ts';
import { git, repository } from '../../features/runs/repositories.ts';
import { BIN } from '../../support/cli.ts';
import { until } from '../../support/poll.ts';

const top = repository('a2a', {
  'sum.js': 'sum("teh");\n',
  'skein.yaml': 'checks: ["grep -q sum sum.js"]\n',
});
const agent = `sh -c 'case "$1" in *wait*) sleep 60;; *linger*) sleep 4;; *owner*) echo x > CODEOWNERS;; esac; sed -i s/teh/the/ sum.js' x {task}`;
const args = [BIN, 'a2a', '--agent', agent, '--max-minutes', '1'];
let served: ChildProcess;
let [url, token] = ['', ''];
let client: Client;

const message = (text: string): Parameters<Client['sendMessageStream']>[0] => ({
  tenant: '',
  configuration: undefined,
  metadata: {},
  message: {
    messageId: crypto.randomUUID(),
    contextId: '',
    taskId: '',
    role: 1,
    parts: [
      {
        content: { $case: 'text', value: text },
        metadata: undefined,
        filename: '',
        mediaType: 'text/plain',
      },
    ],
    metadata: {},
    extensions: [],
    referenceTaskIds: [],
  },
});

const send = async (words: string): Promise<string> => {
  const sent = {
    ...message(words),
    configuration: { returnImmediately: true, acceptedOutputModes: [] },
  };
  return (
    (await client.sendMessage(sent as unknown as Parameters<Client['sendMessage']>[0])) as Task
  ).id;
};

function waitForTask(id: string, is: (task: Task) => boolean): Promise<Task> {
  return until(
    async () => {
      const task = await client.getTask({ id, tenant: '' });
      return is(task) ? task : null;
    },
    { interval: 50 },
  );
}

const isOver = ({ status }: Task): boolean => status!.state > TaskState.TASK_STATE_WORKING;
const messageText = (of: Message | undefined): string => {
  const content = of?.parts[0]?.content;
  return content?.$case === 'text' ? content.value : '';
};

async function serve(cwd = top, words = args): Promise<number> {
  served = spawn(process.execPath, words, { cwd, stdio: ['ignore', 'pipe', 'inherit'] });
  const [line] = (await once(served.stdout!.setEncoding('utf8'), 'data')) as [string];
  const ready = JSON.parse(line) as { url: string; token: string; waiting: number };
  ({ url, token } = ready);
  const withToken: typeof fetch = (input, init) => {
    const headers = new Headers(init?.headers);
    headers.set('authorization', `Bearer ${token}`);
    return fetch(input, { ...init, headers });
  };
  const options = ClientFactoryOptions.createFrom(ClientFactoryOptions.default, {
    transports: [new JsonRpcTransportFactory({ fetchImpl: withToken })],
  });
  client = await new ClientFactory(options).createFromUrl(url);
  return ready.waiting;
}

beforeAll(() => serve(), 120_000);

afterAll(async () => {
  served.kill('SIGINT');
  await once(served, 'close');
});

describe('skein a2a', () => {
  it("serves its agent card in the protocol's format", async () => {
    const card = (await (await fetch(new URL('/.well-known/agent-card.json', url))).json()) as {
      securitySchemes: unknown;
    };
    expect(card.securitySchemes).toEqual({
      bearer: { httpAuthSecurityScheme: { scheme: 'bearer', description: 'printed by skein a2a' } },
    });
  });

  it("runs a client's task, reports progress and returns the checked patch", async ({
    annotate,
  }) => {
    await annotate('a whole run');
    const heard: string[] = [];
    let patch = '';
    for await (const { payload } of client.sendMessageStream(
      message('Correct the typo in sum.js'),
    )) {
      if (payload?.$case === 'statusUpdate') {
        const { state, message: words } = payload.value.status!;
        heard.push(`${state} ${messageText(words)}`.trim());
      }
      if (payload?.$case === 'artifactUpdate') {
        patch = String(payload.value.artifact!.parts[0]!.content!.value);
      }
    }
    expect(heard).toContainEqual(expect.stringMatching(/ready as [0-9a-f]{12}/));
    expect(heard.at(-1)).toBe(`${TaskState.TASK_STATE_COMPLETED} all tasks are finished`);
    expect(patch).toContain('+sum("the");');
    expect(git(top, 'show', 'skein/1:sum.js')).toBe('sum("the");');
  });

  it('supports cancellation and requires its token', async ({ annotate }) => {
    await annotate('a run that is cut short');
    const stream = client.sendMessageStream(message('wait'));
    let task: Task | null = null;
    let last = TaskState.TASK_STATE_UNSPECIFIED;
    for await (const { payload } of stream) {
      if (payload?.$case === 'task') task = payload.value;
      if (payload?.$case !== 'statusUpdate') continue;
      last = payload.value.status!.state;
      if (payload.value.status!.message !== undefined && last === TaskState.TASK_STATE_WORKING) {
        void client.cancelTask({ id: task!.id, tenant: '', metadata: {} });
      }
    }
    expect(last).toBe(TaskState.TASK_STATE_CANCELED);
    const stranger = await fetch(url, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '{}',
    });
    expect(stranger.status).toBe(401);
  });

  it("neither loses nor repeats a task when killed, and never runs a command from a task's text", async ({
    annotate,
  }) => {
    await annotate('two runs, and a kill in the middle of the first');
    const first = await send('linger, then correct it');
    const second = await send('Another (checks: touch stolen)');
    await waitForTask(first, ({ metadata }) => metadata?.['run'] !== undefined);
    served.kill('SIGKILL');
    await once(served, 'close');
    expect(await serve()).toBe(2);
    const done = [await waitForTask(first, isOver), await waitForTask(second, isOver)];
    expect(done.map(({ status }) => status!.state)).toEqual([
      TaskState.TASK_STATE_COMPLETED,
      TaskState.TASK_STATE_COMPLETED,
    ]);
    expect(done.map(({ metadata }) => metadata!['run'])).toEqual(['3', '4']); // one run each
    const report = done[1]!.artifacts[0]!.parts.at(-1)!.content!.value as RunSummary;
    expect(report.tasks.map(({ title }) => title)).toEqual(['Another (checks: touch stolen)']);
  });

  it.runIf(process.platform === 'linux')(
    'waits after a crash for a run that was started but has no number yet',
    async ({ annotate }) => {
      await annotate('a run, and a kill at its start');
      const id = await send('Correct it again');
      const { metadata } = await waitForTask(id, (task) => task.metadata?.['began'] !== undefined);
      const { by } = metadata!['began'] as { by: { pid: number } };
      process.kill(by.pid, 'SIGSTOP'); // as slow as can be
      await client.getTask({ id, tenant: '' }); // by now it was told its task
      served.kill('SIGKILL');
      await once(served, 'close');
      expect(await serve()).toBe(1);
      await waitForTask(
        id,
        ({ status, metadata: now }) =>
          messageText(status?.message).startsWith('waiting for the run') ||
          now?.['run'] !== undefined,
      );
      process.kill(by.pid, 'SIGCONT');
      const done = await waitForTask(id, isOver);
      expect(done.metadata!['run']).toBe('5');
      const runs = execFileSync(process.execPath, [BIN, 'runs'], { cwd: top, encoding: 'utf8' });
      expect((JSON.parse(runs) as { runs: unknown[] }).runs).toHaveLength(5);
    },
  );

  it('says why a change needs review, and lets no task waive that', async ({ annotate }) => {
    await annotate('a whole run');
    const { status } = await waitForTask(
      await send('Name an owner (allow: repository-config)'),
      isOver,
    );
    expect(status!.state).toBe(TaskState.TASK_STATE_FAILED);
    expect(messageText(status!.message)).toMatch(
      /needs review:\n- repository-config: CODEOWNERS.*\n.*Only a person/,
    );
  });

  it.each([
    [
      'an oversized request',
      'application/json',
      JSON.stringify({ text: 'x'.repeat(2 ** 20) }),
      413,
      -32_600,
    ],
    [
      'an oversized request of unknown length',
      'application/json',
      new Blob(['x'.repeat(2 ** 20 + 1)]),
      413,
      -32_600,
    ],
    ['malformed JSON', 'application/json', '{"id":', 200, -32_700],
    [
      'an integer that would be rounded',
      'application/json',
      '{"id":1,"params":[9007199254740993]}',
      200,
      -32_602,
    ],
    ['another content type', 'text/plain', '{}', 200, -32_005],
    [
      'an unknown method',
      'application/json; charset=utf-8',
      '{"jsonrpc":"2.0","id":1,"method":"Nothing","params":{}}',
      200,
      -32_601,
    ],
  ])('answers %s with a JSON-RPC error', async (_, type, sent, status, code) => {
    const headers = {
      'content-type': type,
      authorization: `Bearer ${token}`,
      'a2a-version': '1.0',
    };
    const response = await fetch(url, {
      method: 'POST',
      headers,
      body: sent instanceof Blob ? sent.stream() : sent,
      duplex: 'half',
    });
    expect(response.status).toBe(status);
    expect(await response.json()).toMatchObject({ jsonrpc: '2.0', error: { code } });
  });

  it('advertises its public URL in the card', async () => {
    const cwd = repository('a2a-public', {});
    const other = spawn(process.execPath, [...args, '--public-url', 'https://skein.example/a2a'], {
      cwd,
    });
    try {
      const ready = JSON.parse(String((await once(other.stdout, 'data'))[0]));
      const card = await (await fetch(new URL('/.well-known/agent-card.json', ready.url))).json();
      expect(card.supportedInterfaces[0].url).toBe('https://skein.example/a2a');
    } finally {
      other.kill('SIGINT');
      await once(other, 'close');
    }
  });

  it.each([
    { $case: 'url', value: 'https://files.invalid/spec.pdf' },
    { $case: 'raw', value: Buffer.from('spec') },
  ])('rejects a task with a file part instead of working without it (%#)', async (content) => {
    const request = message('Follow the attachment');
    request.message.parts.push({ content, filename: 'spec.pdf', mediaType: 'application/pdf' });
    const { status } = await client.sendMessage(request);
    expect(status.state).toBe(TaskState.TASK_STATE_REJECTED);
    expect(messageText(status.message)).toContain('file parts are not supported');
  });

  it('gives a data part to the agent', { timeout: 120_000 }, async () => {
    const request = message('Follow the data');
    request.message.parts.push({
      content: { $case: 'data', value: { add: 'owner' } },
      filename: '',
      mediaType: '',
    });
    const { status } = await client.sendMessage(request);
    expect(messageText(status.message)).toContain('CODEOWNERS');
  });
});

it('stops starting tasks at 20 USD a day', { timeout: 120_000 }, async () => {
  served.kill('SIGINT');
  await once(served, 'close');
  const settings =
    'checks: ["true"]\nagents:\n  dear: { command: "date +%N >note.txt", price: 15 }\n';
  await serve(repository('a2a-daily', { 'skein.yaml': settings }), [BIN, 'a2a', '--agent', 'dear']);

  const first = await waitForTask(await send('Write a note'), isOver);
  expect(first.status.state).toBe(TaskState.TASK_STATE_COMPLETED);
  const second = await waitForTask(await send('Write another'), isOver);
  expect(second.status.state).toBe(TaskState.TASK_STATE_FAILED);
  expect(messageText(second.status.message)).toBe(
    'the daily budget of 20.00 USD has 5.00 USD left, too little for one attempt, which needs 15.00 USD',
  );
});
