/**
 * Reads the code that a change adds or edits, once, before its checks run, so that their run can
 * record which of it they execute.
 */
import type { work } from '../contracts/index.ts';
import type { ActivityIo, Places } from '../../../runtime/embedded/index.ts';
import { type CoverageProbe, TreeEditor } from '../checks/io/index.ts';
import { grepTree } from '../checks/io/tree-search.ts';
import { isCode } from './core/screening/file-roles.ts';
import type { ChangedSource } from './core/strength/hunks.ts';
import { type ChangedLines, coverageProbe } from './coverage/line-coverage.ts';
import { type ChangedSources, readChangedSources } from './strength/changed-sources.ts';

export interface ChangedCode extends ChangedSources {
  /** The changed lines of the files that are programs. */
  readonly lines: ChangedLines;
  /** Undefined if there are no such lines. */
  readonly probe: CoverageProbe | undefined;
}

const OTHER_LANGUAGES =
  /\.(?:clj[sc]?|cr|elm|erl|f90|fs|hs|jl|mm?|ml|nim|pm|ps1|pyx|r|sol|vb|zig)$/i;
const CONFIGURATION_FILES = ['*vite*.*js', '*vite*.*ts', '*config*.*js', '*config*.*ts'];

/** Reads the change from `parent` to the payload's tree. `checks` are those that will run on it. */
export async function readChangedCode(
  places: Places,
  payload: work.CheckPayload,
  parent: string,
  checks: readonly work.CheckSpec[],
  io: ActivityIo,
): Promise<ChangedCode> {
  const sources = await readChangedSources(
    await TreeEditor.open(io, places, payload),
    payload,
    parent,
    checks,
    io,
  );
  const programs = sources.files.filter(hasChangedCode);
  const lines = new Map(
    programs.map(({ path, hunks }) => [path, new Set(hunks.flatMap((hunk) => hunk.lines))]),
  );
  return {
    ...sources,
    lines,
    probe: lines.size === 0 ? undefined : await changedLinesProbe(lines, payload, io),
  };
}

/** Returns what records whether these lines of the payload's tree run. */
export async function changedLinesProbe(
  lines: ChangedLines,
  payload: work.CheckPayload,
  io: ActivityIo,
): Promise<CoverageProbe> {
  const search = ['-l', '--all-match', '-e', 'coverage', '-e', 'enabled'];
  const mayEnableVitestCoverage =
    [...lines.keys()].some((path) => /\.(?:[cm]?[jt]sx?|vue|svelte)$/.test(path)) &&
    (await grepTree(io, payload, search, CONFIGURATION_FILES))?.length !== 0;
  return coverageProbe(lines, mayEnableVitestCoverage);
}

/** False for data and configuration, and for a file from which code was only removed. */
function hasChangedCode({ path, after, hunks }: ChangedSource): boolean {
  const isProgram = isCode(path) || OTHER_LANGUAGES.test(path) || after?.startsWith('#!') === true;
  return isProgram && hunks.some(({ lines }) => lines.length > 0);
}
