/**
 * Host-side support for `acp:COMMAND` agents, which are programs that speak the Agent Client
 * Protocol (ACP) on their standard streams. The protocol client (main.ts) is a separate program so
 * that it runs inside the sandbox together with COMMAND.
 */
import { accessSync, constants, statSync } from 'node:fs';
import { delimiter, dirname, extname, isAbsolute, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { work } from '../../../contracts/index.ts';
import { installationPaths } from '../model/model-config.ts';
import { splitWords } from '../split-words.ts';
import { findKnownAgent } from './known-agents.ts';

/** What the client reads from stdin, as JSON. */
export interface AcpJob {
  readonly prompt: string;
  /**
   * The id of the agent's conversation (its ACP session) that an earlier attempt reported, or null
   * to start a new one.
   */
  readonly session: string | null;
  readonly sandbox: work.RunSpec['sandbox'];
  /** Time limit for the whole attempt. */
  readonly timeoutMs: number;
}

export type AcpCommand =
  | { readonly ok: true; readonly argv: string[] }
  | {
      readonly ok: false;
      readonly kind: 'unknown' | 'missing';
      readonly what: string;
      readonly next: string;
    };

/**
 * Splits COMMAND into words as a shell would, without expanding anything, and checks that its
 * program exists.
 */
export function parseAcpCommand(
  request: { readonly name: string; readonly spec: string; readonly args: readonly string[] },
  from: { readonly cwd: string; readonly path: string },
): AcpCommand {
  const refuse = (kind: 'unknown' | 'missing', what: string, next: string): AcpCommand => ({
    ok: false,
    kind,
    what: `agent ${request.name}: ${what}`,
    next,
  });
  const words = splitWords(request.spec.slice('acp:'.length));
  if (words === null) {
    return refuse('unknown', 'its command has an unclosed quote', 'close the quote');
  }
  if (words.some((word) => /^(?:[|&]{1,2}|;|\d?[<>]{1,2}(?:&\d)?)$/.test(word))) {
    return refuse(
      'unknown',
      'an ACP command is not run by a shell',
      `put shell syntax in quotes: --agent "acp:sh -c '...'"`,
    );
  }
  const [program = '', ...args] = [...words, ...request.args];
  if (program === '') {
    return refuse('unknown', 'acp: needs a command', "write --agent 'acp:gemini --acp'");
  }
  // Resolve a relative path now, because the agent runs in a clone, which does not have untracked
  // programs.
  const isPath = program.includes('/');
  const folders = isPath
    ? [from.cwd]
    : from.path.split(delimiter).filter((folder) => folder !== '');
  if (!folders.some((folder) => isExecutable(resolve(folder, program)))) {
    const what = `${program} is not ${isPath ? 'an executable file' : 'on PATH'}`;
    const install = findKnownAgent([program])?.install;
    return refuse(
      'missing',
      what,
      install === undefined ? 'install it, or give its path' : `install it: ${install}`,
    );
  }
  return { ok: true, argv: [isPath ? resolve(from.cwd, program) : program, ...args] };
}

// Path of the client program. It has the same extension as this file: `.ts` in source and `.js`
// when published.
const entry: string = fileURLToPath(new URL(`./main${extname(import.meta.url)}`, import.meta.url));

/** Returns the command line of the ACP client, which in turn starts `argv`. */
export function acpClientCommand(argv: readonly string[]): string[] {
  return [process.execPath, entry, ...argv];
}

/**
 * Returns the paths that the sandbox must leave readable, even under /tmp. These are Skein's
 * installation, and the folder of each absolute path in the command. For a file directly in / or
 * /tmp, it is only that file.
 */
export function acpReadablePaths(argv: readonly string[]): string[] {
  const named = argv
    .filter((word) => isAbsolute(word))
    .map((path) => (['/', '/tmp'].includes(dirname(path)) ? path : dirname(path)));
  return [...installationPaths(), ...named];
}

/** Serializes the job that the client reads from stdin. */
export function serializeAcpJob(
  { session, sandbox, agent }: work.AgentPayload,
  prompt: string,
): string {
  const job: AcpJob = { prompt, session, sandbox, timeoutMs: agent.timeout };
  return JSON.stringify(job);
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
