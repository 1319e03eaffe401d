/**
 * Reads what a Gitea repository demands of a merge: the required checks of a branch, and the merge
 * style.
 */
import type { Requirement } from './checks.ts';
import type { GiteaApi } from './gitea-api.ts';

/** The setting that allows each style, in the order of Gitea's merge button. */
const STYLES = {
  merge: 'allow_merge_commits',
  rebase: 'allow_rebase',
  'rebase-merge': 'allow_rebase_explicit',
  squash: 'allow_squash_merge',
  'fast-forward-only': 'allow_fast_forward_only_merge',
} as const;

export interface MergeSettings extends Partial<
  Readonly<Record<(typeof STYLES)[keyof typeof STYLES], boolean>>
> {
  readonly default_merge_style: string;
}

/**
 * The default style, or the first allowed one, because Gitea keeps a default that it no longer
 * allows.
 */
export function mergeStyle(settings: MergeSettings | null): string {
  const preferred = settings?.default_merge_style ?? 'merge';
  const allowed = Object.entries(STYLES).flatMap(([style, setting]) =>
    settings?.[setting] === true ? style : [],
  );
  return allowed.includes(preferred) ? preferred : (allowed[0] ?? preferred);
}

export function mergesByRebase(settings: MergeSettings | null): boolean {
  return ['rebase', 'rebase-merge', 'fast-forward-only'].includes(mergeStyle(settings));
}

/**
 * Only an administrator may read protection rules, but the branch shows every reader the checks of
 * the rule that applies.
 */
export async function readRequirements(api: GiteaApi, branch: string): Promise<Requirement[]> {
  const { json } = await api.request(
    'GET',
    `/branches/${encodeURIComponent(branch)}`,
    undefined,
    [403, 404],
  );
  const rule = json as {
    enable_status_check?: boolean;
    status_check_contexts?: string[] | null;
  } | null;
  if (rule?.enable_status_check !== true) return [];
  const patterns = rule.status_check_contexts ?? [];
  // Without a pattern, Gitea requires every check, and at least one.
  return (patterns.length === 0 ? ['*'] : patterns).flatMap((name): Requirement[] => {
    const pattern = compileGlob(name);
    return pattern === null ? [] : [{ name, matches: (check) => pattern.test(check.name) }];
  });
}

/**
 * Unlike in a path, a wildcard also matches `/`. Returns null for an invalid pattern, which Gitea
 * ignores.
 */
function compileGlob(glob: string): RegExp | null {
  let depth = 0;
  const source = glob.replaceAll(/\\.|\[(?:\\.|[^\]\\])*\]|\*+|[?{},.+^$()|]/gs, (token) => {
    if (token.startsWith('\\')) return token;
    if (token.startsWith('[')) return token.replace(/^\[!/, '[^');
    if (token.startsWith('*')) return '.*';
    if (token === '?') return '.';
    if (token === ',' && depth > 0) return '|';
    if (token !== '{' && (token !== '}' || depth === 0)) return `\\${token}`;
    depth += token === '{' ? 1 : -1;
    return token === '{' ? '(?:' : ')';
  });
  try {
    return new RegExp(`^(?:${source})$`);
  } catch {
    return null;
  }
}
