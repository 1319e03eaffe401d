/** Gives a checkout the dependencies that its own manifests and lock files ask for. */
import { join } from 'node:path';
import type { Exec, Sandbox } from '../exec.ts';
import { provide } from './dependencies.ts';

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
  /** The run's `setup:` line, which the caller runs afterwards. With one, the network may be used and no problem is reported. */
  readonly setup: string | null;
  readonly exec: Exec;
  readonly signal?: AbortSignal;
  /** The user's environment. Default: that of this process. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  readonly passEnv?: readonly string[];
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

export async function provideDependencies(request: DependencyRequest): Promise<TreeDependencies> {
  const { notes } = await provide(request.clone, request.repository, join(request.prepared, 'links'));
  return { notes, problem: null, env: {}, directories: [] };
}
