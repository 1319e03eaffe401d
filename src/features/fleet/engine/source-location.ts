/**
 * Finds the file and line of the user's code, for warnings. This is slow, so call it only once
 * there is something to report. No behaviour of a message depends on the result.
 */
import { readFileSync } from 'node:fs';
import type { Debugger, Session } from 'node:inspector';
import { fileURLToPath } from 'node:url';
import { runInThisContext } from 'node:vm';
import { functionPosition, isInspectorAvailable, post } from './inspector.ts';

const FRAMES_MAX = 64;
const STACK_FRAME = /^ +at (?:.*? \(|async )?(.+):(\d+):\d+\)?$/gm;
const IGNORE_COMMENT = /(?:\/\/|\/\*)\s*skein-ignore\b/;
const THIS_FILE = toPath(import.meta.url ?? '');
/** Empty if Skein is bundled with the user's code, because they then cannot be told apart. */
const OWN_DIRECTORIES = ['src', 'dist'].flatMap((directory) => {
  const root = /^(.*)\/(?:src|dist)\/features\/fleet\/engine\/[^/]+$/.exec(THIS_FILE)?.[1];
  return root === undefined ? [] : [`${root}/${directory}/`];
});

/** A place in a function's source. */
export interface SourceLocation {
  /** `file:line`, or the line within the function if its file is unknown. */
  readonly text: string;
  /** Whether it is in Skein's own code, or has a `skein-ignore` comment. */
  readonly isIgnored: boolean;
}

/** Locates an offset in the text of a function. */
export type Locate = (fn: Function, offset: number) => SourceLocation;

/**
 * The innermost frame of the stack that is not Skein's or Node's, as `file:line`. Null if there is
 * none.
 */
export function callerLocation(): string | null {
  const { stackTraceLimit } = Error;
  Reflect.set(Error, 'stackTraceLimit', FRAMES_MAX);
  // Unlike V8's call sites, the text has the source maps of Node or of a test runner applied.
  const { stack } = new Error();
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);

  const caller = parseFrames(stack).find(
    ({ file }) => !file.startsWith('node:') && !isSkeinFile(file),
  );
  return caller === undefined ? null : `${caller.file}:${caller.line}`;
}

/**
 * Calls `use` with a function that locates code. Only V8's debugger knows the file of a function.
 * It is enabled on first use and until `use` returns, in this process and without a port.
 */
export function withLocator<T>(use: (locate: Locate) => T): T {
  const scriptsById = new Map<string, Debugger.ScriptParsedEventDataType>();
  const inspector: { session?: Session } = {};

  const findFileLine = (fn: Function, offset: number): FileLine | null => {
    const position = isInspectorAvailable() ? functionPosition(fn) : undefined;
    if (position === undefined) return null;

    if (inspector.session === undefined) {
      const session = new (process.getBuiltinModule('node:inspector').Session)();
      inspector.session = session;
      session.connect();
      session.on('Debugger.scriptParsed', ({ params }) => scriptsById.set(params.scriptId, params));
      post(session, 'Debugger.enable', {});
    }

    const script = scriptsById.get(position.scriptId);
    if (script === undefined || script.url === '') return null;
    const reply: unknown = post(inspector.session, 'Debugger.getScriptSource', {
      scriptId: position.scriptId,
    });
    const { scriptSource } = reply as Debugger.GetScriptSourceReturnType;

    // V8's position is that of the parameters, so the function's text starts there or shortly
    // before.
    const parametersStart = offsetInScript(script, scriptSource, position);
    const functionStart = scriptSource.lastIndexOf(sourceText(fn), parametersStart);
    if (functionStart < 0) return null;
    return sourceMappedLine(script, scriptSource, functionStart + offset);
  };

  try {
    return use((fn, offset) => {
      const text = sourceText(fn);
      const line = text.slice(0, offset).split('\n').length;
      const found = findFileLine(fn, offset);
      const hasComment = hasIgnoreComment(text, line);
      if (found === null) return { text: `line ${line} of the function`, isIgnored: hasComment };

      // Compilers remove comments, so look in the file too.
      const isIgnored =
        hasComment ||
        isSkeinFile(found.file) ||
        hasIgnoreComment(readSource(found.file), found.line);
      return { text: `${found.file}:${found.line}`, isIgnored };
    });
  } finally {
    inspector.session?.disconnect();
  }
}

export function sourceText(fn: Function): string {
  return Function.prototype.toString.call(fn);
}

interface FileLine {
  readonly file: string;
  /** From 1. */
  readonly line: number;
}

type Script = Pick<Debugger.ScriptParsedEventDataType, 'url' | 'startLine' | 'startColumn'>;

function offsetInScript(
  script: Script,
  source: string,
  { lineNumber, columnNumber = 0 }: Debugger.Location,
): number {
  const linesBefore = source.split('\n', lineNumber - script.startLine);
  const column = linesBefore.length === 0 ? columnNumber - script.startColumn : columnNumber;
  return linesBefore.reduce((sum, line) => sum + line.length + 1, column);
}

/**
 * Node and test runners apply source maps only to stack traces, and Vitest offers its maps in no
 * other way. So this makes an error that appears to come from the place, and reads its stack.
 */
function sourceMappedLine(
  { url, startLine, startColumn }: Script,
  source: string,
  offset: number,
): FileLine {
  const lines = source.slice(0, offset).split('\n');
  const lineOffset = startLine + lines.length - 1;
  const columnOffset = lines.at(-1)!.length + (lines.length === 1 ? startColumn : 0);

  // The debugger reports a path as a URL, but Vitest knows its maps by path.
  const filename = url.includes('?') ? url : toPath(url);
  const stack: unknown = runInThisContext('new Error().stack', {
    filename,
    lineOffset,
    columnOffset,
  });
  return parseFrames(stack)[0] ?? { file: toPath(url), line: lineOffset + 1 };
}

function parseFrames(stack: unknown): FileLine[] {
  return [...String(stack).matchAll(STACK_FRAME)].map(([, url = '', line]) => ({
    file: toPath(url),
    line: Number(line),
  }));
}

/** Whether the line has the comment, or follows a line that has nothing else. */
function hasIgnoreComment(source: string, line: number): boolean {
  const lines = source.split('\n', line);
  return (
    IGNORE_COMMENT.test(lines[line - 1] ?? '') ||
    lines[line - 2]?.trimStart().search(IGNORE_COMMENT) === 0
  );
}

function readSource(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return ''; // only the compiled code is deployed
  }
}

function isSkeinFile(file: string): boolean {
  return file === THIS_FILE || OWN_DIRECTORIES.some((directory) => file.startsWith(directory));
}

function toPath(url: string): string {
  return url.startsWith('file:///') ? fileURLToPath(url) : url;
}
