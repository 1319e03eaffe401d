/**
 * Runs Skein in a temporary clone of a list's repository, with a function of the benchmark as its
 * agent.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { json, text } from 'node:stream/consumers';
import { singleQuoted } from '../../src/core/kernel/shell-quote.ts';
import type { RunEvent, RunSummary } from '../../src/surfaces/shared/schema.ts';
import { type FeatureList, type Task, withClone } from './feature-lists.ts';

export interface AgentCall {
  readonly task: string;
  readonly checkout: string;
  readonly prompt: string;
}

export interface Setup {
  readonly program: string;
  readonly list: FeatureList;
  readonly tasks: readonly Task[];
  /**
   * Edits the checkout and returns its last message, or null to fail the attempt. A rejection ends
   * the session.
   */
  readonly agent: (call: AgentCall, signal: AbortSignal) => Promise<string | null>;
  readonly onEvent?: (event: RunEvent) => void;
}

export interface Session {
  readonly top: string;
  run(): Promise<RunSummary>;
  /** Runs a command of the CLI, and returns its JSON document. */
  skein(...args: string[]): Promise<unknown>;
}

/** An attempt also waits for its turn and for the model, which is not the agent's time. */
const ATTEMPT_MINUTES = 24 * 60;

/** Stops Skein and its agents when `use` ends. */
export function withSession<T>(setup: Setup, use: (session: Session) => Promise<T>): Promise<T> {
  const { list, tasks, agent } = setup;
  return withClone(list, async (top) => {
    const ended = new AbortController();
    const failure = Promise.withResolvers<never>();
    const server = createServer((request, response) => {
      json(request)
        .then((call) => agent(call as AgentCall, ended.signal))
        .then(
          (message) => response.writeHead(message === null ? 500 : 200).end(message),
          failure.reject,
        );
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');

    const { port } = server.address() as AddressInfo;
    const argv = [
      process.execPath,
      join(import.meta.dirname, 'agent.ts'),
      `http://127.0.0.1:${port}`,
    ];
    const model = {
      command: `${argv.map(singleQuoted).join(' ')} {prompt}`,
      minutes: ATTEMPT_MINUTES,
    };
    writeFileSync(join(top, 'skein.yaml'), JSON.stringify({ agents: { model } }));
    appendFileSync(join(top, '.git/info/exclude'), '/skein.yaml\n');
    const taskFile = join(top, '../tasks.json');
    writeFileSync(taskFile, JSON.stringify(tasks));

    let command: Promise<unknown> = Promise.resolve();
    const skein: Session['skein'] = (...args) => {
      command = runCommand(setup, top, args, ended.signal);
      return command;
    };
    const flags = ['--agent=model', `--check=${list.check}`, `--max-agents=${tasks.length}`];
    const run = async (): Promise<RunSummary> =>
      (await skein('run', taskFile, ...flags)) as RunSummary;
    try {
      return await Promise.race([use({ top, run, skein }), failure.promise]);
    } finally {
      ended.abort();
      await Promise.allSettled([command]);
      server.close().closeAllConnections();
    }
  });
}

async function runCommand(
  { program, onEvent }: Setup,
  cwd: string,
  args: string[],
  signal: AbortSignal,
): Promise<unknown> {
  const { PATH, HOME } = process.env;
  const env = { PATH, HOME, SKEIN_CACHE: join(cwd, '../cache'), GIT_CONFIG_GLOBAL: '/dev/null' };
  const child = spawn(process.execPath, [program, ...args], {
    cwd,
    env,
    signal,
    stdio: ['ignore', 'pipe', 'pipe'],
  });

  let stderr = '';
  child.on('error', ({ message }) => (stderr += message));
  createInterface(child.stderr).on('line', (line) => {
    if (line.includes('"skein.run-event.v1"')) onEvent?.(JSON.parse(line) as RunEvent);
    else stderr += `${line}\n`;
  });
  const stdout = await text(child.stdout);
  if (stdout === '' || stdout.includes('"skein.problem.v1"')) {
    throw new Error(`skein ${args[0]} failed: ${stdout}${stderr}`);
  }
  return JSON.parse(stdout);
}
