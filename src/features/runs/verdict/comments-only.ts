/** Flags a change for review if it edits only comments although its task asks for more. */
import type { work } from '../contracts/index.ts';
import type { GitIo } from '../workspace/io/repository/git.ts';
import { asksOnlyForComments } from './core/task-wording.ts';
import { isDocument } from './core/screening/file-roles.ts';
import { readPatch } from './core/screening/patch.ts';
import { sourceViews, syntaxForPath } from './core/screening/source-views.ts';
import { readVersions } from './change-context.ts';
import type { SourceChange } from './emptying/new-functions.ts';

/** Comments that a compiler, a linter, a bundler or a test runner reads. */
const DIRECTIVE =
  /^#!|\/\/(?:go:|export |\s*\+build|\s*(?:Unordered o|O)utput:|\/\s*<)|^\s*#\s*(?:cgo|include)\b|\/\*\s*(?:eslint|globals?) |[@#]__\w+__|@(?:ts-|jsx|flow|type|satisfies|template|\w+-environment)|(?:eslint|oxlint|biome|prettier|istanbul|[cv]8)[- ](?:disable|enable|ignore)|\b(?:noqa|nolint|nosec|webpack[A-Z]\w+)\b|#\s*(?:type|pragma|pylint|pyright|mypy|ruff|fmt|rubocop|frozen_string_literal):|\bcoding[:=]|shellcheck |>>> /;
const TODO_MARKER = /\b(?:TODO|FIXME|XXX)\b/;
const FILES_NAMED = 3;
/**
 * A larger patch is not examined. The rule looks for an agent that gave up and only left a comment,
 * which is far smaller.
 */
const PATCH_BYTES_MAX = 256 * 1024;

/**
 * Returns a review reason if the change edits only comments although the task asks for more.
 * Changes to documents are ignored, and editing a `DIRECTIVE` counts as editing code. Only tasks
 * that a person requested (`spec.given`) are examined. A follow-up and a person's edits are not,
 * because the task's text does not say what they are meant to do.
 */
export async function commentsOnlyReasons(
  payload: work.TakePayload,
  taken: Pick<work.TakeResult, 'commit' | 'files'>,
  patch: Uint8Array,
  io: GitIo,
): Promise<work.ReviewReason[]> {
  if (payload.spec.isFollowUp === true || payload.isEdit === true) return [];
  const paths = taken.files.flatMap(({ path }) => (isDocument(path) ? [] : [path]));
  if (!payload.spec.given || paths.length === 0 || patch.length > PATCH_BYTES_MAX) return [];
  if (paths.some((path) => syntaxForPath(path) === null)) return [];

  const { added, removed, renamedFrom } = readPatch(new TextDecoder().decode(patch));
  const [addedLines, removedLines] = [added, removed].map((lines) =>
    lines.flatMap(({ path, text }) => (isDocument(path) ? [] : [text])),
  );
  const lines = [...addedLines!, ...removedLines!];
  if (lines.length === 0 || renamedFrom.length > 0 || lines.some((line) => DIRECTIVE.test(line))) {
    return [];
  }

  const countTodos = (texts: readonly string[]): number =>
    texts.filter((text) => TODO_MARKER.test(text)).length;
  if (asksOnlyForComments(payload.spec, countTodos(addedLines!) > countTodos(removedLines!))) {
    return [];
  }
  for (const [path, { before, after }] of await readVersions(payload, taken.commit, paths, io)) {
    if (before === null || after === null || !isCommentChange({ path, before, after })) return [];
  }

  const more = paths.length > FILES_NAMED ? ` and ${paths.length - FILES_NAMED} more` : '';
  const detail = `only comments changed in ${paths.slice(0, FILES_NAMED).join(', ')}${more}, and the task asks for more`;
  return [{ kind: 'incomplete', detail, isOnlyComments: true }];
}

/**
 * True when two versions of a source file differ at most in comments, docstrings and blank lines.
 */
export function isCommentChange({ path, before, after }: SourceChange): boolean {
  const syntax = syntaxForPath(path);
  if (syntax === null) return false;
  const withoutComments = (source: string): string =>
    sourceViews(source, syntax)
      .text.split('\n')
      .map((line) => line.trimEnd())
      .filter((line) => line !== '')
      .join('\n');
  return withoutComments(before) === withoutComments(after);
}
