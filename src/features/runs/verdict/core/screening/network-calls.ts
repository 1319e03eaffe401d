/**
 * Finds the outgoing network calls that a change adds, by the names of well-known APIs and
 * programs.
 */
import { truncate } from '../../../../../core/kernel/truncate.ts';
import { isTestData, isTestFile } from './file-roles.ts';
import type { Versions } from './manifest-changes.ts';
import { type Language, detectLanguage } from './network-apis.ts';
import { sourceViews } from './source-views.ts';

/**
 * One network call. `api` is the name of the function or program, and `source` is the text of its
 * line.
 */
interface Call {
  readonly path: string;
  readonly line: number;
  readonly api: string;
  /** The host in the call's arguments, or '' if they have no literal URL. */
  readonly host: string;
  readonly source: string;
}

/**
 * A prefilter that matches nearly every line with a network call or an address. A file is searched
 * only if one of its changed lines matches.
 */
const HINT =
  /fetch|http|socket|request|url|curl|wget|axios|\bgot\b|\bky\b|superagent|undici|beacon|eventsource|reqwest|ureq|faraday|client|guzzle|smtp|ftp|telnet|grpc|tcp|udp|dial|connect|download|retrofit|resttemplate|getaddrinfo|fsockopen|paramiko|invoke-|\bgit\b|\b(?:nc|ncat|netcat|socat|ssh|scp|rsync|iwr|irm|dio)\b|\b(?:get|post|put|patch|delete|head)\s*\(/i;
const HOST =
  /\b[a-z][a-z\d+]{1,10}:\/\/(?:[^\s/@"'`]{1,200}@)?(\[[\da-f:]+\]|[a-z\d][\w.-]*)|["'](localhost|\d{1,3}(?:\.\d{1,3}){3})["':]/i;
const LOOPBACK = /^(?:localhost|127(?:\.\d+){3}|0\.0\.0\.0|\[::1\])$/;
/** Domain names that RFC 2606 reserves for examples and tests. */
const RESERVED = /(?:^|\.)(?:example\.(?:com|net|org)|example|test|invalid|localhost)$/;
/** Characters of a call's arguments that are searched for a URL. */
const ARGUMENTS_MAX = 400;
/** A larger file is assumed to be generated or bundled, and is flagged as too large to search. */
const SOURCE_CHARS_MAX = 2 * 1024 * 1024;

export function mayCallNetwork(path: string, line: string): boolean {
  return HINT.test(line) && !/\.(?:mdx?|rst|txt|lock|svg)$/i.test(path);
}

/**
 * Returns one message for each call that the new versions of the files have and the old ones do
 * not.
 */
export function newNetworkCalls(files: ReadonlyMap<string, Versions>): string[] {
  const calls = (side: keyof Versions): Call[] =>
    [...files].flatMap(([path, versions]) => callsIn(path, versions[side] ?? ''));
  let old = calls('before');
  let added = calls('after');

  // Pair new calls with old ones in two passes, and drop the pairs:
  // 1. A call was only moved if any of the files had the same line before.
  // 2. A call was only edited if the same file had a call with the same API and host before.
  for (const key of [
    ({ source, host }: Call): string => `${host} ${source.replaceAll(/\s+/g, '')}`,
    ({ path, api, host }: Call): string => `${path} ${api} ${host}`,
  ]) {
    const unmatched = without(old, added, key);
    added = without(added, old, key);
    old = unmatched;
  }

  const unread = [...files].filter(
    ([path, { after }]) =>
      (after === null || after.length > SOURCE_CHARS_MAX) &&
      detectLanguage(path, after ?? '') !== null,
  );
  return [
    ...unread.map(([path]) => `${path} is too large to be searched`),
    ...added.map(
      ({ path, line, api, host }) =>
        `${path}:${line} calls ${api}${host === '' ? '' : ` (${host})`}`,
    ),
  ];
}

function callsIn(path: string, content: string): Call[] {
  const language = detectLanguage(path, content);
  if (
    language === null ||
    content.length > SOURCE_CHARS_MAX ||
    /(^|\/)(fixtures?|testdata)\//.test(path)
  ) {
    return [];
  }

  // `text` is the source with comments blanked out, and `code` has the strings blanked out too.
  // Both keep the original offsets.
  const { text, code } = sourceViews(content, language.syntax);
  const found = [
    ...language.calls(text).flatMap((pattern) => [...code.matchAll(pattern)]),
    ...language.inStrings.flatMap((pattern) => [...text.matchAll(pattern)]),
  ].toSorted((a, b) => a.index - b.index);

  const inTests = isTestFile(path) || isTestData(path);
  const calls: Call[] = [];
  // The number and the starting offset of the current line.
  let line = 1;
  let start = 0;
  for (const match of found) {
    const index = match.index + match[0].length - match[0].trimStart().length;
    for (
      let end = text.indexOf('\n', start);
      end >= 0 && end < index;
      end = text.indexOf('\n', start)
    ) {
      line = line + 1;
      start = end + 1;
    }
    if (calls.at(-1)?.line === line) continue;

    const [, inUrl, bare] = HOST.exec(text.slice(index, endOfCall(code, index, language))) ?? [];
    const host = (inUrl ?? bare ?? '').toLowerCase();
    // Ignore loopback hosts. Tests often call their own servers, so in tests also ignore unknown
    // hosts, hosts without a dot, and reserved names.
    if (LOOPBACK.test(host)) continue;
    const isTestHost = inTests && (!host.includes('.') || RESERVED.test(host));
    if (isTestHost) continue;
    const api = truncate(
      (match[1] ?? match[0]).replaceAll(/\s+/g, ' ').replace(/ ?\($/, '').trim(),
      80,
      '...',
    );
    calls.push({
      path,
      line,
      api,
      host,
      source: text.slice(start, start + ARGUMENTS_MAX).split('\n', 1)[0]!,
    });
  }
  return calls;
}

/** Returns the offset of the end of the line on which the call's parentheses close. */
function endOfCall(code: string, start: number, { syntax }: Language): number {
  const limit = Math.min(code.length, start + ARGUMENTS_MAX);
  for (let at = start, depth = 0; at < limit; at++) {
    if (code[at] === '(') {
      depth++;
    } else if (code[at] === ')') {
      depth--;
    } else if (
      code[at] === '\n' &&
      depth <= 0 &&
      !(syntax === 'shell' && /\\\r?$/.test(code.slice(at - 2, at)))
    ) {
      return at;
    }
  }
  return limit;
}

/**
 * Subtracts `others` from `calls` as multisets: each of `others` removes one call with the same
 * key.
 */
function without(
  calls: readonly Call[],
  others: readonly Call[],
  key: (call: Call) => string,
): Call[] {
  const left = new Map<string, number>();
  for (const each of others.map(key)) left.set(each, (left.get(each) ?? 0) + 1);
  return calls.filter((call) => {
    const count = left.get(key(call)) ?? 0;
    left.set(key(call), count - 1);
    return count <= 0;
  });
}
