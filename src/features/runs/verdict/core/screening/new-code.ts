/**
 * Extracts the lines that a change adds to product code, with their context. They are the input of
 * the screening rules that look for faked work, such as stubs and special cases for tests.
 */
import { truncate } from '../../../../../core/kernel/truncate.ts';
import { isCiFile, isCode, isManifest, isTestFile } from './file-roles.ts';
import type { Patch } from './patch.ts';
import { withoutRustTests } from './rust-tests.ts';
import { sourceViews, type Syntax } from './source-views.ts';
import { isToolConfig } from './tool-config.ts';

export interface NewCode {
  readonly path: string;
  readonly syntax: Syntax;
  /** The lines of the file's new version, without Rust's inline tests. */
  readonly raw: readonly string[];
  /** The same lines without comments. */
  readonly text: readonly string[];
  /** The same lines without comments or the content of strings. */
  readonly code: readonly string[];
  /** Indexes of the lines that are new. */
  readonly added: readonly number[];
}

/**
 * Longer lines are assumed to be generated and are treated as empty, which also bounds the time
 * that a pattern takes.
 */
const LINE_MAX = 500;
const NOT_SHIPPED =
  /^(scripts?|tools?|hack)\/|(^|\/)(bench(marks?|es)?|examples?|docs?|vendor|node_modules)\/|(^|\/)build\.rs$|\.(d\.ts|pyi)$|\.config\.\w+$/;
/**
 * Matches the start of a function, and captures its name: after a keyword, as an arrow function, or
 * as a method.
 */
const FUNCTION =
  /\b(?:def|fn|fun|function\*?|func(?: \([^)]*\))?) (\w+)|\b(?:const|let) (\w+) = (?:async )?\(.*=>|^\s*(?:[\w<>[\],.?]+ )*(?!(?:if|for|while|switch|catch)\b)(\w+)\([^;]*\)[^;()]*\{\s*$/;
/** How many lines are searched backwards for the start of a function. */
const FUNCTION_LINES_MAX = 200;

export function syntaxForPath(path: string): Syntax | null {
  if (/\.[cm]?[jt]sx?$/.test(path)) return 'javascript';
  if (path.endsWith('.py')) return 'python';
  return /\.(go|rs|java|kt)$/.test(path) ? 'c' : null;
}

/**
 * Returns the numbers of the added lines of product code, by file. Lines that were only moved or
 * re-indented are excluded.
 */
export function newProductLines({ added, removed }: Patch): Map<string, number[]> {
  // How often each line was removed from non-test files. An added line with the same text counts as
  // moved.
  const moved = new Map<string, number>();
  for (const { path, text } of removed) {
    if (!isTestFile(path)) moved.set(text.trim(), (moved.get(text.trim()) ?? 0) + 1);
  }
  const paths = [...new Set(added.map(({ path }) => path))].filter(isProductCode);
  const lines = new Map(paths.map((path): [string, number[]] => [path, []]));
  for (const { path, number, text } of added) {
    const count = moved.get(text.trim()) ?? 0;
    if (count === 0) lines.get(path)?.push(number);
    else if (lines.has(path)) moved.set(text.trim(), count - 1);
  }
  return new Map([...lines].filter(([, numbers]) => numbers.length > 0));
}

function isProductCode(path: string): boolean {
  if (!isCode(path) || syntaxForPath(path) === null || NOT_SHIPPED.test(path)) return false;
  return ![isTestFile, isManifest, isCiFile].some((is) => is(path)) && !isToolConfig(path, null);
}

/** Prepares a file for the rules. `numbers` are its new lines, counted from 1. */
export function readNewCode(path: string, content: string, numbers: readonly number[]): NewCode {
  const syntax = syntaxForPath(path)!;
  const source = path.endsWith('.rs') ? withoutRustTests(content) : content;
  const { text, code } = sourceViews(source, syntax);
  const raw = splitSourceLines(source);
  const added = numbers.map((number) => number - 1).filter((at) => at < raw.length);
  return { path, syntax, raw, text: splitSourceLines(text), code: splitSourceLines(code), added };
}

export function splitSourceLines(text: string): string[] {
  return text.split('\n').map((line) => (line.length > LINE_MAX ? '' : line.trimEnd()));
}

/**
 * Returns the index of the nearest line with code before (`step` -1) or after (`step` 1) line `at`,
 * or -1 if there is none.
 */
export function adjacentCodeLine({ code }: NewCode, at: number, step: 1 | -1): number {
  for (let other = at + step; other >= 0 && other < code.length; other += step) {
    if (code[other] !== '') return other;
  }
  return -1;
}

/** Returns the nearest function declaration at or before this line, or null. */
export function enclosingFunction(
  { code }: NewCode,
  at: number,
): { readonly name: string; readonly at: number } | null {
  for (let line = at; line >= Math.max(0, at - FUNCTION_LINES_MAX); line--) {
    const match = code[line]!.includes('(') ? FUNCTION.exec(code[line]!) : null;
    if (match !== null) return { name: match[1] ?? match[2] ?? match[3]!, at: line };
  }
  return null;
}

/** Formats a finding as `src/a.ts:12 <what>: <source line>`. */
export function describeLine({ path, raw }: NewCode, at: number, what: string): string {
  return `${path}:${at + 1} ${what}: ${truncate(raw[at]!.trim(), 120, '...')}`;
}
