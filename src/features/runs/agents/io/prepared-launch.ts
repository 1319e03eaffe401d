/** How an agent's process is started, as `prepareLaunch` has decided it. */
import type { Sandbox } from '../../../../runtime/embedded/exec.ts';
import type { PreparedState } from './state-folders.ts';
import type { LoginFolder } from './undeclared-logins.ts';

export interface Launch {
  readonly argv: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly stdin?: string;
  readonly sandbox: Sandbox;
  readonly stopSignal?: 'SIGINT' | undefined;
  /**
   * The session id that Skein chose. It is set for a program that accepts an id, because that
   * program reports its own only on exit.
   */
  readonly session?: string;
  /**
   * The command and variables that select the account and the model, and whether any of the agent's
   * `passEnv` is set.
   */
  readonly account: { readonly settings: readonly string[]; readonly hasVariables: boolean };
  /** The files that store the agent's subscription logins. */
  readonly logins: readonly string[];
  readonly lockedLogins: PreparedState['lockedLogins'];
  /** Read-only folders whose login files the agent may still refresh. */
  readonly loginFolders: readonly LoginFolder[];
  /**
   * Where to find the session log in which the program records its token usage while it runs, or
   * null if it writes none.
   */
  readonly journal: { readonly folders: readonly string[]; readonly pattern: string } | null;
}
