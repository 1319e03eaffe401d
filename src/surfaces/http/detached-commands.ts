/**
 * Runs the CLI commands that become a run's process: `run`, `resume` and `reply`. Each gets a
 * session of its own and no pipe to this server, so it continues when the server exits or its
 * terminal closes.
 */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { closeSync, fstatSync, openSync, readSync, unlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseJson } from '../../core/kernel/parse-json.ts';
import type { Problem } from '../../platform/index.ts';
import { cliArguments } from '../shared/calls.ts';
import type { ApiContext } from './context.ts';
import { ApiError, problemToApiError } from './errors.ts';
import type { Person } from './person.ts';

const POLL_MS = 150;
const PENDING_MAX = 16;
const OUTPUT_BYTES_MAX = 1024 * 1024;
const ERROR_BYTES_MAX = 2000;
/** The credentials of the server and of its cluster, none of which a run uses. */
const SERVER_VARIABLE =
  /^SKEIN_(?:API_TOKEN|OIDC_CLIENT_SECRET|A2A_TOKEN|OPERATOR_KEY|BACKUP_KEY|STORE|REGION_STORES|JOIN_TOKEN|KEY_SOURCE|ENCRYPTION_KEY|NATS\w*|TLS_\w+)$/;
/** These are meant for a new run. They would replace the limits of one that is resumed. */
const LIMIT_VARIABLE = /^SKEIN_MAX_(?:COST|AGENTS|ATTEMPTS|MINUTES)$/;

export interface DetachedCommand<T> {
  readonly person: Person;
  /** As for `ApiContext.command`, text from a client must never be readable as a flag. */
  readonly args: readonly string[];
  readonly stdin?: string;
  /**
   * Reads the run's committed state. Returns the response once the command has taken effect, and
   * until then undefined.
   */
  readonly effect: () => Promise<T | undefined>;
}

/**
 * Starts the command, and resolves once it has taken effect. Throws the command's own error if it
 * exits before that.
 */
export async function runDetached<T>(
  context: ApiContext,
  { person, args, stdin = '', effect }: DetachedCommand<T>,
): Promise<T> {
  if (args.some((arg) => arg.includes('\0'))) {
    throw new ApiError(422, 'invalid-request', 'a value contains a NUL character');
  }
  const server = await context.shared('detached commands', () => {
    const state: { pending: number; isClosed: boolean; close(): void } = {
      pending: 0,
      isClosed: false,
      close: () => void (state.isClosed = true),
    };
    return state;
  });
  if (server.pending >= PENDING_MAX) {
    throw new ApiError(503, 'overloaded', `${PENDING_MAX} runs are being started already`);
  }
  const stdout = anonymousFile();
  const stderr = anonymousFile();
  server.pending += 1;
  try {
    const child = spawn(process.execPath, cliArguments(args), {
      cwd: context.surface.cwd,
      env: {
        ...environment(context.surface.env, args[0] === 'run'),
        SKEIN_OUTPUT: undefined,
        SKEIN_HOME: context.home,
        SKEIN_ON_BEHALF_OF: person.name,
      },
      detached: true,
      stdio: ['pipe', stdout, stderr],
    });
    child.unref();
    const exits: string[] = [];
    child.once('error', (error) => exits.push(`could not be started: ${error.message}`));
    child.once('exit', (code, signal) =>
      exits.push(signal === null ? `exited with code ${code}` : `was ended by ${signal}`),
    );
    // A child that exits without reading its input reports the reason itself.
    child.stdin?.on('error', () => {}).end(stdin);
    for (;;) {
      await sleep(POLL_MS);
      if (server.isClosed) {
        throw new ApiError(
          503,
          'closed',
          'the server is closing; the request may still take effect',
        );
      }
      // Read before the state, so that a command that takes effect and exits in between does not
      // count as failed.
      const [exit] = exits;
      const result = await effect();
      if (result !== undefined) return result;
      if (exit === undefined) continue;
      const document = parseJson(readEnd(stdout, OUTPUT_BYTES_MAX), null) as
        | (Problem & { readonly schema?: string })
        | null;
      if (document?.schema === 'skein.problem.v1') throw problemToApiError(document);
      const details = readEnd(stderr, ERROR_BYTES_MAX).split('\n').filter(Boolean);
      throw new ApiError(
        500,
        'failed',
        `the run's process ${exit} before the request took effect`,
        {
          details,
          next: 'skein doctor',
        },
      );
    }
  } finally {
    server.pending -= 1;
    for (const file of [stdout, stderr]) closeSync(file);
  }
}

function environment(env: ApiContext['surface']['env'], isNewRun: boolean): NodeJS.ProcessEnv {
  const masterKey = /^env:(.+)$/.exec(env['SKEIN_KEY_SOURCE'] ?? '')?.[1];
  const isWithheld = (name: string): boolean =>
    SERVER_VARIABLE.test(name) || name === masterKey || (!isNewRun && LIMIT_VARIABLE.test(name));
  return Object.fromEntries(Object.entries(env).filter(([name]) => !isWithheld(name)));
}

/** Opens a file without a name, which disappears when both processes have closed it. */
function anonymousFile(): number {
  const path = join(tmpdir(), `skein-${randomUUID()}`);
  const file = openSync(path, 'wx+', 0o600);
  unlinkSync(path);
  return file;
}

function readEnd(file: number, bytesMax: number): string {
  const { size } = fstatSync(file);
  const buffer = Buffer.alloc(Math.min(size, bytesMax));
  return buffer.toString('utf8', 0, readSync(file, buffer, 0, buffer.length, size - buffer.length));
}
