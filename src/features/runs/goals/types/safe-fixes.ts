/**
 * Applies the compiler's unambiguous quick fixes to errors under a repository's own options, such
 * as a missing `override`, a type imported as a value or an unused import. Each fix is tried
 * separately, and kept only if it removes errors without adding any.
 */
import { diffErrors } from './adopt.ts';
import type { Compiler } from './compiler.ts';

/**
 * The compiler's names of the allowed fixes. Fixes that guess (spelling, missing members, casts)
 * are excluded.
 */
const SAFE_FIXES = new Set([
  'fixOverrideModifier',
  'convertToTypeOnlyImport',
  'convertToTypeOnlyExport',
  'importType',
  'unusedIdentifier',
  'fixReturnTypeInAsyncFunction',
  'fixAwaitInSyncFunction',
]);
const TRIES_MAX = 24;

/**
 * Fixes the file `path`, beginning from the text `start`. Returns the new text and the keys of the
 * errors that are gone (`closed`).
 */
export function applySafeFixes(
  compiler: Compiler,
  path: string,
  start: string,
  hasTime: () => boolean,
): { readonly text: string; readonly closed: readonly string[] } {
  const { ts, service } = compiler;
  let text = start;
  const closed: string[] = [];
  const tried = new Set<string>();

  for (let tries = 0; tries < TRIES_MAX && hasTime(); tries++) {
    compiler.override(path, text);
    const before = compiler.diagnose();
    const next = before.items
      .filter((item) => item.path === path && !tried.has(item.key))
      .map((item) => ({ item, text: applyQuickFix(item.start, item.code) }))
      .find((candidate) => {
        tried.add(candidate.item.key);
        return candidate.text !== null && candidate.text !== text;
      });
    if (next === undefined) break;

    compiler.override(path, next.text);
    const change = diffErrors(before, compiler.diagnose());
    if (change.opened.length > 0 || change.closed.length === 0) continue;
    text = next.text!;
    closed.push(...change.closed);
  }

  compiler.override(path, null);
  return { text, closed };

  function isImported(at: number): boolean {
    const statement = compiler
      .source(path)
      ?.statements.find((one) => one.pos <= at && at < one.end);
    return statement !== undefined && ts.isImportDeclaration(statement);
  }

  function applyQuickFix(at: number, code: number): string | null {
    const file = compiler.virtualPath(path);
    const fix = service
      .getCodeFixesAtPosition(file, at, at + 1, [code], ts.getDefaultFormatCodeSettings('\n'), {})
      .find(
        ({ fixName }) =>
          SAFE_FIXES.has(fixName) && (fixName !== 'unusedIdentifier' || isImported(at)),
      );
    if (fix === undefined || fix.changes.length !== 1 || fix.changes[0]!.fileName !== file) {
      return null;
    }
    let out = text;
    for (const { span, newText } of fix.changes[0]!.textChanges.toSorted(
      (a, b) => b.span.start - a.span.start,
    )) {
      out = out.slice(0, span.start) + newText + out.slice(span.start + span.length);
    }
    return out;
  }
}
