/**
 * Answers the permission requests of an Agent Client Protocol (ACP) agent on the user's behalf. The
 * agent may edit files inside the workspace. Shell commands and other tools with unknown effects
 * are allowed only if the agent runs in Skein's full sandbox (`isSandboxed`), which confines them.
 */
import { lstatSync, realpathSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, relative, sep } from 'node:path';
import type {
  PermissionOption,
  RequestPermissionOutcome,
  ToolCallUpdate,
} from '@agentclientprotocol/sdk';

export interface PermissionScope {
  readonly workspace: string;
  /** The attempt's own temporary directory. */
  readonly temp: string | undefined;
  readonly isSandboxed: boolean;
}

export interface PermissionDecision {
  readonly outcome: RequestPermissionOutcome;
  /** Why the request was denied, or null if it was allowed. */
  readonly denial: string | null;
}

/**
 * Allows or denies one tool call, by choosing one of the options that the agent offers. It prefers
 * "allow once", because the agent would remember "always allow". The latter is chosen only in the
 * full sandbox, and only if there is no "allow once".
 */
export function decidePermission(
  call: ToolCallUpdate,
  options: readonly PermissionOption[],
  scope: PermissionScope,
): PermissionDecision {
  const option = (kind: PermissionOption['kind']): PermissionOption | undefined =>
    options.find((each) => each.kind === kind);
  const objection = denialReason(call, scope);
  const allow = option('allow_once') ?? (scope.isSandboxed ? option('allow_always') : undefined);
  if (objection === null && allow !== undefined) {
    return { outcome: { outcome: 'selected', optionId: allow.optionId }, denial: null };
  }
  const reject = option('reject_once');
  return {
    outcome:
      reject === undefined
        ? { outcome: 'cancelled' }
        : { outcome: 'selected', optionId: reject.optionId },
    denial: objection ?? 'the agent offered no way to allow this once',
  };
}

function denialReason(
  call: ToolCallUpdate,
  { workspace, temp, isSandboxed }: PermissionScope,
): string | null {
  const { kind } = call;
  if (kind === 'think') return null;
  const writes = kind === 'edit' || kind === 'delete' || kind === 'move';
  if (isSandboxed && !writes) return null;
  if (kind === 'execute') return 'shell commands need the full sandbox';
  if (!writes && kind !== 'read' && kind !== 'search') return 'this tool needs the full sandbox';
  const paths = requestedPaths(call);
  if (paths.length === 0 && !isSandboxed) {
    return 'the request names no file, so it needs the full sandbox';
  }
  for (const path of paths) {
    // The path is deliberately not normalised, because `link/..` is the parent of the link's
    // target.
    const real = realPath(isAbsolute(path) ? path : `${workspace}${sep}${path}`);
    const inside = relativeSegments(workspace, real);
    if (inside === null && (temp === undefined || relativeSegments(temp, real) === null)) {
      return `${path} is outside the workspace`;
    }
    // Writing to `.git` would let the agent run programs through git's configuration and hooks.
    if (writes && inside?.some((part) => part.toLowerCase() === '.git') === true) {
      return `${path} belongs to git`;
    }
  }
  return null;
}

const PATH_ARGUMENTS = new Set([
  'path',
  'file_path',
  'filePath',
  'filepath',
  'source',
  'destination',
]);

function requestedPaths({ locations, content, rawInput }: ToolCallUpdate): string[] {
  const named = Object.entries(rawInput ?? {}).filter(([name]) => PATH_ARGUMENTS.has(name));
  return [
    ...(locations ?? []).map(({ path }) => path),
    ...(content ?? []).flatMap((part) => (part.type === 'diff' ? [part.path] : [])),
    ...named.flatMap(([, value]) => (typeof value === 'string' ? [value] : [])),
  ];
}

/**
 * Resolves symbolic links in a path that may not exist yet. Returns null if that fails, for example
 * on a dangling link.
 */
function realPath(path: string): string | null {
  try {
    if (lstatSync(path, { throwIfNoEntry: false }) !== undefined) return realpathSync.native(path);
  } catch {
    return null;
  }
  const parent = realPath(dirname(path));
  if (parent === null) return null;
  const joined = join(parent, basename(path));
  // If `path` had `..` or links in it, the joined path may exist after all, so resolve it again.
  return joined === path ? joined : realPath(joined);
}

/**
 * Returns the segments of the resolved path `real` relative to `folder`, or null if it is outside
 * that folder.
 */
function relativeSegments(folder: string, real: string | null): string[] | null {
  const top = realPath(folder);
  const parts = top === null || real === null ? null : relative(top, real).split(sep);
  return parts?.[0] === '..' ? null : parts;
}
