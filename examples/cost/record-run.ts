/**
 * Runs tasks with the real `skein run` and its model agent against a scripted model, and keeps
 * every request that the agent sends.
 */
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { FILES, type Reply, type ScriptedTask } from './workload.ts';

export interface ChatRequest {
  readonly messages: readonly { readonly role: string; readonly content: string | null }[];
  readonly tools?: readonly { readonly function: { readonly name: string } }[];
}

export interface Attempt {
  readonly task: string;
  /** 0 for a task's first attempt. */
  readonly retry: number;
  readonly requests: ChatRequest[];
  /** The model's output for each request. */
  readonly outputs: string[];
}

const FINAL_ANSWER = 'The function is marked as deprecated.';

/** Node's arguments for the `skein` command. */
export const SKEIN = [
  ...process.execArgv.filter((flag) => flag.startsWith('--conditions=')),
  fileURLToPath(import.meta.resolve('skein/bin')),
];

/**
 * Returns the attempts in the order in which they ran, one at a time. `context` is the agent's
 * setting in skein.yaml.
 */
export async function recordRun(
  tasks: readonly ScriptedTask[],
  context: object,
  flags: readonly string[] = [],
): Promise<Attempt[]> {
  const attempts: Attempt[] = [];
  const nextReply = (request: ChatRequest): Reply | undefined => {
    const { id, attempts: scripts } = tasks.find((task) =>
      request.messages[1]?.content?.includes(`Task ${task.id}: `),
    )!;
    // A repair continues the conversation with another message of the user.
    const ownMessages = request.messages.slice(
      request.messages.findLastIndex(({ role }) => role === 'user'),
    );
    const step = ownMessages.filter(({ role }) => role === 'assistant').length;
    const retry = attempts.filter(({ task }) => task === id).length;
    if (step === 0) attempts.push({ task: id, retry, requests: [], outputs: [] });

    const attempt = attempts.at(-1)!;
    // Outside the full sandbox the agent has no `check` tool.
    const reply = scripts[attempt.retry]?.filter(([name]) =>
      request.tools?.some((tool) => tool.function.name === name),
    )[step];
    attempt.requests.push(request);
    attempt.outputs.push(
      reply === undefined ? FINAL_ANSWER : JSON.stringify({ name: reply[0], arguments: reply[1] }),
    );
    return reply;
  };
  const model = createServer((request, response) => {
    if (request.method !== 'POST') return void response.writeHead(404).end();
    void text(request).then((body) => {
      const chat: ChatRequest = JSON.parse(body);
      return response
        .writeHead(200, { 'content-type': 'text/event-stream' })
        .end(formatStream(nextReply(chat), chat.messages.length));
    });
  });
  await once(model.listen(0, '127.0.0.1'), 'listening');
  const address = model.address();
  assert.ok(typeof address === 'object' && address !== null);
  const cwd = realpathSync(mkdtempSync(join(tmpdir(), 'skein-cost-')));
  try {
    commitFiles(cwd);
    const scripted = {
      model: 'openai-compatible/tiny.gguf',
      baseUrl: `http://127.0.0.1:${address.port}/v1`,
      context,
    };
    writeFileSync(
      join(cwd, 'skein.yaml'),
      JSON.stringify({ agents: { scripted }, limits: { minutes: 30 } }),
    );
    writeFileSync(
      join(cwd, 'tasks.json'),
      JSON.stringify(tasks.map(({ id, title, checks, needs }) => ({ id, title, checks, needs }))),
    );
    const args = [
      'run',
      'tasks.json',
      '--agent',
      'scripted',
      '--check',
      'true',
      '--max-agents',
      '1',
      ...flags,
    ];
    const run = spawn(process.execPath, [...SKEIN, ...args], {
      cwd,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const [summary, progress] = await Promise.all([
      text(run.stdout),
      text(run.stderr),
      once(run, 'close'),
    ]);
    assert.ok(run.exitCode === 0, `skein run did not finish every task:\n${progress}${summary}`);
    assert.equal(
      attempts.length,
      tasks.flatMap((task) => task.attempts).length,
      'the attempts differ from the script',
    );
    return attempts;
  } finally {
    model.close();
    rmSync(cwd, { recursive: true, force: true, maxRetries: 5 });
  }
}

/**
 * The request as the agent sends it with `share: false`: the repository map follows the task
 * instead of the instructions.
 */
export function withoutSharing(request: ChatRequest): ChatRequest {
  const [system, task, ...conversation] = request.messages;
  const [instructions = '', ...map] = system!.content!.split('\n\n');
  const start = [
    { role: 'system', content: instructions },
    { role: 'user', content: [task!.content, ...map].join('\n\n') },
  ];
  return { ...request, messages: [...start, ...conversation] };
}

function commitFiles(cwd: string): void {
  for (const [path, content] of Object.entries(FILES)) {
    mkdirSync(dirname(join(cwd, path)), { recursive: true });
    writeFileSync(join(cwd, path), content);
  }
  const git = (...args: string[]): void => void execFileSync('git', args, { cwd, stdio: 'pipe' });
  git('init', '-b', 'main');
  git('config', 'user.name', 'Demo');
  git('config', 'user.email', 'demo@localhost');
  git('config', 'commit.gpgSign', 'false');
  git('add', '-A');
  git('commit', '--no-verify', '-m', 'The source of the package ai');
}

/** A tool call, or else the final answer, as server-sent events. */
function formatStream(reply: Reply | undefined, position: number): string {
  const call = reply && {
    index: 0,
    id: `call-${position}`,
    type: 'function',
    function: { name: reply[0], arguments: JSON.stringify(reply[1]) },
  };
  const choice =
    call === undefined
      ? { delta: { content: FINAL_ANSWER }, finish_reason: 'stop' }
      : { delta: { tool_calls: [call] }, finish_reason: 'tool_calls' };
  return `data: ${JSON.stringify({ choices: [{ index: 0, ...choice }] })}\n\ndata: [DONE]\n\n`;
}
