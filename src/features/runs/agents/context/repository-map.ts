/**
 * Builds the repository map for an agent's prompt: the files of a commit with their main symbols,
 * within a given size. The text depends only on the commit's tree. If not everything fits, the
 * names of source files come before any symbol, and the map states what it omits.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { quotedPath } from '../io/results-text.ts';
import { isManifest, isTestFile } from '../../core/index.ts';
import { findDeclarations, hasDeclarations } from './declarations.ts';
import type { GitObjects, TreeFile } from './git-objects.ts';

export interface MappedFile {
  readonly path: string;
  readonly symbols: readonly string[];
}

const SOURCES_MAX = 5_000; // files that are read for their symbols
const SYMBOLS_MAX = 8; // per file
// Constants are listed last, because they say less about a file than functions and types.
const CONSTANT = /^[A-Z\d_]+$/;
const HEADING = 'Repository map: each directory, then its files with their main symbols.';
const IMPORT =
  /^\s{0,8}(?:import|from|use|using|require|require_relative|mod|#include)\b.{0,300}|\b(?:from |require\()['"].{0,200}/gm;

export async function repositoryMap(
  objects: GitObjects,
  files: readonly TreeFile[],
  chars: number,
): Promise<string> {
  const ordered = files.toSorted(
    (a, b) =>
      importanceTier(a.path) - importanceTier(b.path) || pathDepth(a.path) - pathDepth(b.path),
  );
  const sources = ordered.flatMap(({ path, blob }) =>
    blob !== null && hasDeclarations(path) ? [{ path, blob }] : [],
  );
  const texts = await objects.texts(sources.slice(0, SOURCES_MAX).map(({ blob }) => blob));

  const symbols = new Map<string, string[]>();
  const imports = new Map<string, number>();
  for (const { path, blob } of sources) {
    const text = texts.get(blob);
    if (text === undefined) continue;
    symbols.set(path, topLevelSymbols(path, text));
    for (const word of wordsInImports(text)) imports.set(word, (imports.get(word) ?? 0) + 1);
    await nextTurn();
  }

  // Estimate how often each file is imported. `imports` counts the files that mention each word in
  // an import line. A file is matched by its bare name, so files with the same name split the
  // count.
  const filesByName = Map.groupBy(sources, ({ path }) => importName(path));
  const importCount = (stem: string): number =>
    (imports.get(stem) ?? 0) / filesByName.get(stem)!.length;
  const ranked = ordered
    .map(({ path }) => ({ path, symbols: symbols.get(path) ?? [], tier: importanceTier(path) }))
    .map((file) => ({
      ...file,
      uses: file.symbols.length === 0 ? -1 : importCount(importName(file.path)),
    }))
    .toSorted((a, b) => a.tier - b.tier || b.uses - a.uses);
  return mapText(ranked, chars, sources.length - symbols.size);
}

function topLevelSymbols(path: string, text: string): string[] {
  const declarations = findDeclarations(path, text).filter(({ isMember }) => !isMember);
  const names = new Set(declarations.map(({ name }) => name));
  return [...names].toSorted((a, b) => Number(CONSTANT.test(a)) - Number(CONSTANT.test(b)));
}

function wordsInImports(text: string): Set<string> {
  const importLines = text.match(IMPORT) ?? [];
  return new Set(importLines.flatMap((line) => line.match(/[\w-]+/g) ?? []));
}

/**
 * Renders the map in at most `chars` characters, or returns '' if not even the heading fits.
 * `files` are in order of importance. `unread` is the number of source files whose symbols are
 * unknown because they were not read.
 */
export function mapText(files: readonly MappedFile[], chars: number, unread = 0): string {
  const fileCount = files.length;
  if (fileCount === 0) return '';
  const outline = directoryOutline(files, chars / 5);

  // Renders the names of the first `named` files, and the symbols of the first `described` files.
  const render = (named: number, described: number): string => {
    const withoutSymbols =
      unread + files.slice(described, named).filter(({ symbols }) => symbols.length > 0).length;
    const shown = files
      .slice(0, named)
      .map((file, i) => (i < described ? file : { ...file, symbols: [] }));
    const lines = [heading(fileCount, named, withoutSymbols), ...directoryLines(shown)];
    if (named < fileCount) lines.push(outline);
    return lines.join('\n');
  };

  // `mayFit` avoids rendering a huge list: each file takes at least three characters.
  const mayFit = fileCount <= chars / 3;
  if (mayFit && render(fileCount, fileCount).length <= chars) return render(fileCount, fileCount);

  // Tests and examples are named before any symbol too. Other files are, if all names leave a third
  // of the map.
  const hasAllNames = mayFit && render(fileCount, 0).length <= (2 * chars) / 3;
  const essentialCount = files.findLastIndex(({ path }) => importanceTier(path) <= 2) + 1;
  const wanted = hasAllNames ? fileCount : essentialCount;
  const named = largest(Math.min(wanted, chars), (count) => render(count, 0).length <= chars);

  const withSymbols = (count: number): string => render(Math.max(named, count), count);
  let described = 0;
  if (named >= wanted) {
    described = largest(Math.min(fileCount, chars), (count) => withSymbols(count).length <= chars);
  }
  const text = withSymbols(described);
  return text.length <= chars ? text : '';
}

/** Returns the first line of the map, which states what the map omits. */
function heading(fileCount: number, named: number, withoutSymbols: number): string {
  const omissions: string[] = [];
  if (named < fileCount) omissions.push(`${fileCount - named} of ${fileCount} files`);
  if (withoutSymbols > 0) {
    const noun = withoutSymbols === 1 ? 'file' : 'files';
    omissions.push(`the symbols of ${withoutSymbols} ${noun}`);
  }
  if (omissions.length === 0) return HEADING;
  return `${HEADING} It is abridged: it omits ${omissions.join(' and ')}. Use list and search for those.`;
}

/**
 * Finds the largest count up to `max` that fits, by binary search. `max` is tried first, because a
 * full list needs no outline.
 */
function largest(max: number, fits: (count: number) => boolean): number {
  let low = fits(max) ? max : 0;
  let high = max;
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if (fits(middle)) low = middle;
    else high = middle - 1;
  }
  return low;
}

function directoryLines(files: readonly MappedFile[]): string[] {
  const byDirectory = Map.groupBy(files, ({ path }) => path.slice(0, path.lastIndexOf('/') + 1));
  return sortedByName(byDirectory).flatMap(([directory, members]) => [
    directory === '' ? './' : quotedPath(directory),
    ...members
      .map(({ path, symbols }) => fileLine(path.slice(directory.length), symbols))
      .toSorted(),
  ]);
}

function fileLine(name: string, symbols: readonly string[]): string {
  const shown = symbols.slice(0, SYMBOLS_MAX);
  if (symbols.length > SYMBOLS_MAX) shown.push(`+${symbols.length - SYMBOLS_MAX} more`);
  const list = shown.join(', ');
  return list === '' ? ` ${quotedPath(name)}` : ` ${quotedPath(name)}: ${list}`;
}

function sortedByName<T>(groups: ReadonlyMap<string, T>): [string, T][] {
  return [...groups].toSorted(([a], [b]) => (a < b ? -1 : 1));
}

/** Summarizes the number of files in each directory, as many levels deep as fit. */
function directoryOutline(files: readonly MappedFile[], chars: number): string {
  let outline = '';
  for (let depth = 1; depth <= 3; depth++) {
    const groups = Map.groupBy(
      files,
      ({ path }) => path.split('/').slice(0, -1).slice(0, depth).join('/') || '.',
    );
    const counts = sortedByName(groups).map(
      ([name, members]) => `${quotedPath(name)}/ ${members.length}`,
    );
    const text = `All files, counted by directory: ${counts.join(', ')}`;
    if (text.length > chars) break;
    outline = text;
  }
  return outline;
}

/**
 * Ranks a file by kind, most important first: top-level manifests and guides, source, tests and
 * examples, other files, vendored code.
 */
function importanceTier(path: string): number {
  const isGuide = /^(?:readme|agents|contributing)\b/i.test(path);
  if (pathDepth(path) === 1 && (isManifest(path) || isGuide)) return 0;
  if (/(?:^|\/)(?:vendor|third_party|dist)\//.test(path)) return 4;
  if (!hasDeclarations(path)) return 3;
  return isTestFile(path) || /^(?:bench\w*|examples?|samples?|docs?)\//.test(path) ? 2 : 1;
}

function pathDepth(path: string): number {
  return path.split('/').length;
}

/** Returns the name by which other files import this one. */
function importName(path: string): string {
  const [name = '', directory = ''] = path.split('/').toReversed();
  const [stem = ''] = name.split('.');
  return /^(?:index|mod|lib|__init__)$/.test(stem) || name.endsWith('.go') ? directory : stem;
}
