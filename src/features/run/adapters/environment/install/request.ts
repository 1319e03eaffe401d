/** What a caller asks of the dependency step, and what the installer of each ecosystem answers. */
import type { Exec, Sandbox } from '../../../../../runtime/embedded/exec.ts';
import type { PrivateCopies } from '../private-copies.ts';

export interface DependencyRequest {
  /** A fresh checkout. */
  readonly clone: string;
  /** The top of the user's repository. */
  readonly repository: string;
  /** `places.prepared`. */
  readonly prepared: string;
  readonly sandbox: Sandbox['mode'];
  /** True when an installation may use the network. */
  readonly online: boolean;
  /** The run's `setup:` line, which the caller runs afterwards. It permits the network, and what it installs is left to it. */
  readonly setup: string | null;
  readonly exec: Exec;
  readonly signal?: AbortSignal;
  /** The user's environment. Default: that of this process. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  readonly passEnv?: readonly string[];
  /** True for an agent's workspace, in which a package manager may be run. */
  readonly isWorkspace?: boolean;
}

/** Why the checkout does not have the dependencies that it declares. */
export interface DependencyProblem {
  /**
   * needs-network: something is missing from the package manager's cache, or the registry did not answer.
   * unsupported: Skein cannot install it, and what is installed does not satisfy the manifest.
   * broken: the manifest or lock file is invalid, or names a package or version that does not exist.
   */
  readonly kind: 'needs-network' | 'unsupported' | 'broken';
  /** What failed and what to do next, at most 2,000 characters. */
  readonly detail: string;
}

export interface TreeDependencies {
  readonly notes: readonly string[];
  /** With a problem, the checkout has the user's installed versions: checks that run in it say nothing about the declared ones. */
  readonly problem: DependencyProblem | null;
  /** Variables that programs in the checkout need, over all others, to find what was installed. */
  readonly env: Readonly<Record<string, string>>;
  /** Directories under `prepared` that the checkout uses. Programs must see them, and may write to them only through a layer. */
  readonly directories: readonly string[];
}

/** A request with its defaults applied and its paths resolved. */
export interface Installing extends DependencyRequest {
  readonly env: NonNullable<DependencyRequest['env']>;
  /** The checkout's files, relative to its top, down to the depth at which projects are looked for. */
  readonly files: readonly string[];
  /** Set when no throwaway layer protects what the user has installed: the checkout must then link to these instead. */
  readonly copies?: PrivateCopies;
}

export type Installer = (request: Installing) => Promise<Partial<TreeDependencies>>;

const OUTPUT_MAX = 1_200;

/** `what`: the manifest or project. `why`: the tool's output or a sentence. */
export function problem(kind: DependencyProblem['kind'], what: string, why: string, online = false): DependencyProblem {
  const subject = `the dependencies of ${what.slice(0, 300)}`;
  const head = {
    broken: `${subject} cannot be installed`,
    unsupported: `${subject} differ from what is installed, and Skein cannot install them; add a \`setup:\` command to skein.yaml that does`,
    'needs-network': online
      ? `${subject} could not be downloaded; check the registry, proxy and login`
      : `${subject} cannot be installed offline; approve the change, or set \`allow: [dependency]\`, to install them with network access`,
  }[kind];
  const text = why.trim();
  return { kind, detail: `${head}: ${text.length > OUTPUT_MAX ? `${text.slice(0, OUTPUT_MAX)}...` : text}` };
}
