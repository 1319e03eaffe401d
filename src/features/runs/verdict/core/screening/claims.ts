/** Matches paths against a task's claims: the globs of the paths that the task may change. */
import { compileGlob } from '../../../../../core/structures/glob.ts';
import { baseName } from './file-roles.ts';

export interface Claims {
  /** Whether the task may change this path. A task without claims may change any path. */
  covers(path: string): boolean;
  /**
   * Whether a claim ends in this file's literal name: `src/a.ts` names that file, whereas
   * `src/*.ts` only covers it. Naming a file shows that the task's author meant it to change.
   */
  names(path: string): boolean;
}

/** Compiles claims for matching many paths. An invalid glob covers nothing. */
export function compileClaims(patterns: readonly string[]): Claims {
  const globs = patterns.map((pattern) => compileGlob(pattern)).filter((glob) => glob.ok);
  return {
    covers: (path) => patterns.length === 0 || globs.some((glob) => glob.matches(path)),
    names: (path) =>
      globs.some(
        (glob) => glob.matches(path) && endsInName(glob.pattern, baseName(path).normalize('NFC')),
      ),
  };
}

function endsInName(pattern: string, name: string): boolean {
  const last = baseName(pattern.trim());
  if (last.replaceAll(/\\(.)/g, '$1') === name) return true;
  if (/[*?[]/.test(last)) return false;
  // The last segment may still list names in braces, such as `{a,b}.ts`.
  const alternatives = compileGlob(last);
  return alternatives.ok && alternatives.matches(name);
}
