/**
 * The request and result types for providing a checkout's dependencies, shared by the installers of
 * all ecosystems.
 */
import { truncateAfter } from '../../../../../../core/kernel/truncate.ts';
import type { Exec, Sandbox } from '../../../../../../runtime/embedded/exec.ts';

export interface DependencyRequest {
  /** A fresh checkout. */
  readonly clone: string;
  /** The root of the user's repository. */
  readonly repository: string;
  /** Skein's cache directory, which holds the installations and copies that checkouts share. */
  readonly prepared: string;
  readonly sandbox: Sandbox['mode'];
  /** True when an installation may use the network. */
  readonly online: boolean;
  /**
   * The run's `setup:` command, which the caller runs afterwards. If there is such a command,
   * installations may use the network. Skein does not install packages that the command installs
   * itself.
   */
  readonly setup: string | null;
  readonly exec: Exec;
  readonly signal?: AbortSignal;
  /** The user's environment. Default: that of this process. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  readonly passEnv?: readonly string[];
  /**
   * True if programs will run in the checkout without the sandbox, so that it needs private copies
   * of the packages.
   */
  readonly isUnconfined?: boolean;
}

/** Why the checkout does not have the dependencies that it declares. */
export interface DependencyProblem {
  /**
   * The kind of problem:
   * - `needs-network`: something is missing from the package manager's cache, or the registry did
   *   not respond.
   * - `unsupported`: Skein cannot install it, and the installed packages do not satisfy the
   *   manifest.
   * - `broken`: the manifest or lock file is invalid, or names a package or version that does not
   *   exist.
   */
  readonly kind: 'needs-network' | 'unsupported' | 'broken';
  /** What failed and what to do next, at most 2,000 characters. */
  readonly detail: string;
}

export interface PostinstallScript {
  readonly directory: string;
  readonly command: string;
}

export interface TreeDependencies {
  /** The project's own scripts, which the caller runs. */
  readonly postinstall?: readonly PostinstallScript[];
  /** Discards what programs have written to `node_modules`. */
  readonly resetModules?: () => Promise<unknown>;
  readonly notes: readonly string[];
  /**
   * If set, the checkout has the user's installed versions instead of those that it declares. Its
   * checks then do not test the declared dependencies.
   */
  readonly problem: DependencyProblem | null;
  /**
   * Variables that programs in the checkout need to find the installed packages. They override all
   * others.
   */
  readonly env: Readonly<Record<string, string>>;
  /** True if `setup:` creates the checkout's own Python environment. */
  readonly hasOwnPython?: boolean;
  /**
   * Directories under `prepared` that the checkout uses. Programs must be able to read them, and
   * may write to them only through an overlay mount that discards the writes.
   */
  readonly directories: readonly string[];
}

/** A request with its defaults applied and its paths resolved. */
export interface InstallContext extends DependencyRequest {
  readonly env: NonNullable<DependencyRequest['env']>;
  /**
   * The checkout's files, relative to its root, down to the depth at which projects are searched
   * for.
   */
  readonly files: readonly string[];
}

export type Installer = (request: InstallContext) => Promise<Partial<TreeDependencies>>;

const OUTPUT_MAX = 1_200;

/**
 * Builds a problem with a suggested fix. `what` names the manifest or project, and `why` is the
 * tool's output or an explanation. `online` is true if the failed attempt had network access.
 */
export function dependencyProblem(
  kind: DependencyProblem['kind'],
  what: string,
  why: string,
  online = false,
): DependencyProblem {
  const subject = `the dependencies of ${what.slice(0, 300)}`;
  const head = {
    broken: `${subject} cannot be installed`,
    unsupported: `${subject} differ from what is installed, and Skein cannot install them; add a \`setup:\` command to skein.yaml that does`,
    'needs-network': online
      ? `${subject} could not be downloaded; check the registry, proxy and login`
      : `${subject} cannot be installed offline; approve the change, or set \`allow: [dependency]\`, to install them with network access`,
  }[kind];
  const text = why.trim();
  return { kind, detail: `${head}: ${truncateAfter(text, OUTPUT_MAX, '...')}` };
}
