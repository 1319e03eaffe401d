/**
 * The Agent Client Protocol (ACP) client program. It runs in the attempt's workspace and sandbox,
 * starts the agent command given in its arguments, and reads its job (the prompt and settings) from
 * stdin. It prints one JSON line (`AcpLine`) for each event. It exits with 0 if the agent ended its
 * turn normally, and otherwise with 1.
 */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setTimeout as wait } from 'node:timers/promises';
import { ndJsonStream } from '@agentclientprotocol/sdk';
import type { AcpJob } from './agent.ts';
import { findKnownAgent } from './known-agents.ts';
import { AcpSession, type SessionOutcome } from './session.ts';
import type { AcpLine } from './updates.ts';

// Time for a cancelled agent to report its usage before the runtime kills both processes.
const CANCEL_MS = 1_000;
const EXIT_MS = 2_000; // time for the agent to save its session

const job = JSON.parse(await text(process.stdin)) as AcpJob;
const [program = '', ...args] = process.argv.slice(2);
const knownAgent = findKnownAgent([program, ...args]);
const isSandboxed = job.sandbox === 'full';
const print = (line: AcpLine): void => void process.stdout.write(`${JSON.stringify(line)}\n`);
const warn = (line: string): void => void process.stderr.write(`${line}\n`);

const givenEnv = { ...knownAgent?.env?.(isSandboxed), ...process.env };
const env = knownAgent?.countableEnvironment?.(givenEnv) ?? givenEnv;
const child = spawn(program, args, { env, stdio: ['pipe', 'pipe', 'inherit'] });
const exited = new Promise<string>((resolve) => {
  child.on('error', (error) => resolve(`could not be started: ${error.message}`));
  child.on('exit', (code, signal) =>
    resolve(
      `${signal === null ? `exited with code ${code}` : `got ${signal}`} before its turn ended`,
    ),
  );
});

/**
 * Yields the JSON protocol lines on the agent's stdout. Other output, such as a usage message, is
 * forwarded to stderr.
 */
async function* messages(): AsyncGenerator<Uint8Array> {
  for await (const line of createInterface({ input: child.stdout, crlfDelay: Infinity })) {
    if (line.trimStart().startsWith('{')) yield Buffer.from(`${line}\n`);
    else if (line.trim() !== '') warn(line);
  }
}

const permissionScope = { workspace: process.cwd(), temp: process.env.TMPDIR, isSandboxed };
const stream = ndJsonStream(Writable.toWeb(child.stdin), ReadableStream.from(messages()));
const session = new AcpSession(stream, job, {
  confines: permissionScope,
  known: knownAgent,
  env,
  print,
  warn,
});
const failed = (why: string): SessionOutcome => ({ ok: false, why });

const cancelled = new Promise<SessionOutcome>((resolve) => {
  for (const signal of ['SIGTERM', 'SIGINT']) {
    process.on(signal, () => {
      session.cancel();
      resolve(wait(CANCEL_MS, failed('cancelled')));
    });
  }
});
const outcome = await Promise.race([
  session.run().catch(async (error: unknown) => {
    const lost = `broke the connection: ${error instanceof Error ? error.message : String(error)}`;
    return failed(`${program} ${await Promise.race([exited, wait(EXIT_MS, lost)])}`);
  }),
  // A child process that outlives the agent can keep the connection open, so watch for the agent's
  // exit too.
  exited.then((how) => wait(EXIT_MS, failed(`${program} ${how}`))),
  cancelled,
]);
print({ type: 'end', ...outcome });

child.stdin.end();
await Promise.race([exited, wait(EXIT_MS / 2)]);
child.kill('SIGTERM');
await Promise.race([exited, wait(EXIT_MS / 2)]);
child.kill('SIGKILL');
process.stdout.write('', () => process.exit(outcome.ok ? 0 : 1));
