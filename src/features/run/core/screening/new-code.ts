/** The lines that a change adds to product code, with the text around them: the input of the rules that look for faked work. */
import { isCiFile, isCode, isManifest, isTestFile } from './file-roles.ts';
import type { Patch } from './patch.ts';
import { withoutRustTests } from './rust-tests.ts';
import { sourceViews, type Syntax } from './source-views.ts';
import { isToolConfig } from './tool-config.ts';
import { clip } from './violations.ts';

export interface NewCode {
  readonly path: string;
  readonly syntax: Syntax;
  /** The lines of the new version, without tests. */
  readonly raw: readonly string[];
  /** The same without comments. */
  readonly text: readonly string[];
  /** Also without the content of strings. */
  readonly code: readonly string[];
  /** Indexes of the lines that are new. */
  readonly added: readonly number[];
}

/** Longer lines are generated. They are read as empty, which also bounds the time that a pattern takes. */
const LINE_MAX = 500;
const NOT_SHIPPED =
  /^(scripts?|tools?|hack)\/|(^|\/)(bench(marks?|es)?|examples?|docs?|vendor|node_modules)\/|(^|\/)build\.rs$|\.(d\.ts|pyi)$|\.config\.\w+$/;
const FUNCTION =
  /\b(?:def|fn|fun|function\*?|func(?: \([^)]*\))?) (\w+)|\b(?:const|let) (\w+) = (?:async )?\(.*=>|^\s*(?:[\w<>[\],.?]+ )*(?!(?:if|for|while|switch|catch)\b)(\w+)\([^;]*\)[^;()]*\{\s*$/;
/** Lines that are searched for the start of a function. */
const FUNCTION_LINES_MAX = 200;

export function syntaxOf(path: string): Syntax | null {
  if (/\.[cm]?[jt]sx?$/.test(path)) return 'javascript';
  if (path.endsWith('.py')) return 'python';
  return /\.(go|rs|java|kt)$/.test(path) ? 'c' : null;
}

/** By file, the numbers of the lines of product code that are added, and not merely moved or indented. */
export function newLinesOf({ added, removed }: Patch): Map<string, number[]> {
  const moved = new Map<string, number>();
  for (const { path, text } of removed) if (!isTestFile(path)) moved.set(text.trim(), (moved.get(text.trim()) ?? 0) + 1);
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
  if (!isCode(path) || syntaxOf(path) === null || NOT_SHIPPED.test(path)) return false;
  return ![isTestFile, isManifest, isCiFile].some((is) => is(path)) && !isToolConfig(path, null);
}

/** `numbers`: the new lines of the file, from 1. */
export function readNewCode(path: string, content: string, numbers: readonly number[]): NewCode {
  const syntax = syntaxOf(path)!;
  const source = path.endsWith('.rs') ? withoutRustTests(content) : content;
  const { text, code } = sourceViews(source, syntax);
  const raw = linesOf(source);
  const added = numbers.map((number) => number - 1).filter((at) => at < raw.length);
  return { path, syntax, raw, text: linesOf(text), code: linesOf(code), added };
}

export function linesOf(text: string): string[] {
  return text.split('\n').map((line) => (line.length > LINE_MAX ? '' : line.trimEnd()));
}

/** The index of the nearest line before (-1) or after (1) this one that has code; -1 when there is none. */
export function neighbour({ code }: NewCode, at: number, step: 1 | -1): number {
  for (let other = at + step; other >= 0 && other < code.length; other += step) if (code[other] !== '') return other;
  return -1;
}

/** The last function that is declared at or before this line. */
export function enclosingFunction({ code }: NewCode, at: number): { readonly name: string; readonly at: number } | null {
  for (let line = at; line >= Math.max(0, at - FUNCTION_LINES_MAX); line--) {
    const match = code[line]!.includes('(') ? FUNCTION.exec(code[line]!) : null;
    if (match !== null) return { name: match[1] ?? match[2] ?? match[3]!, at: line };
  }
  return null;
}

/** `src/a.ts:12 what: the line`. */
export function describeLine({ path, raw }: NewCode, at: number, what: string): string {
  return `${path}:${at + 1} ${what}: ${clip(raw[at]!.trim(), 120)}`;
}
