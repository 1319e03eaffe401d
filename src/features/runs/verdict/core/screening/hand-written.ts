/**
 * Distinguishes hand-written files from generated, vendored, minified and lock files. A run plans
 * work only for hand-written files. The decision uses the path, the beginning of the text and
 * `.gitattributes`, and is made only for tracked files.
 *
 * The names and markers follow Linguist, GitHub's library for classifying files, but are stricter:
 * a marker such as "do not edit" counts only in the file's header comment, and only if it refers to
 * the file itself.
 */
import { compileGlob } from '../../../../../core/structures/index.ts';

/**
 * The `linguist-generated` and `linguist-vendored` attributes of a path. Null means that the
 * attribute is not set.
 */
export interface LinguistAttributes {
  readonly generated: boolean | null;
  readonly vendored: boolean | null;
}
export type Linguist = (path: string) => LinguistAttributes;

/** The most attribute rules that are read, which is far more than real repositories have. */
const RULES_MAX = 2000;
/**
 * How many leading lines are searched for a marker such as `@generated`, which is usually above or
 * just below the licence.
 */
const HEADER_LINES_MAX = 60;
/**
 * The mean line length above which code counts as minified. Linguist uses 110, which also matches
 * data tables.
 */
const MINIFIED_MEAN = 250;
const MINIFIED_CHARS = 1000;

const VENDORED =
  /(?:^|\/)(?:node_modules|bower_components|jspm_packages|vendor|vendors|vendored|third[_-]?party|Godeps|Pods|\.yarn|\.pnp\.[cm]?js)(?:\/|$)/;
const BUILT = /(?:^|\/)(?:dist|__generated__|__snapshots__|\.next|\.nuxt|coverage)\//;
const LOCKED =
  /(?:^|\/)(?:package-lock\.json|npm-shrinkwrap\.json|yarn\.lock|pnpm-lock\.yaml|bun\.lockb?|deno\.lock|Cargo\.lock|go\.sum|poetry\.lock|uv\.lock|pdm\.lock|Pipfile\.lock|composer\.lock|Gemfile\.lock|mix\.lock|pubspec\.lock|flake\.lock|gradle\.lockfile)$/;
const BY_NAME =
  /(?:[.-]min\.(?:[cm]?js|css)|\.(?:bundle|pack)\.js|\.(?:js|css|[cm]js)\.map|\.snap|\.(?:gen|generated|g)\.[a-z]+|\.pb\.[a-z]+|_pb2(?:_grpc)?\.pyi?|_pb\.(?:d\.ts|js)|\.designer\.cs)$/i;
const SOURCE = /\.(?:[cm]?[jt]sx?|css|html?|svg|json)$/i;

/**
 * Whether people maintain the file. `head` is the beginning of its text, and 8,192 characters are
 * enough to get past a licence header.
 */
export function isHandWritten(
  path: string,
  head: string,
  linguist: Linguist = () => NO_ATTRIBUTES,
): boolean {
  const flags = linguist(path);
  if (flags.generated === true || flags.vendored === true || LOCKED.test(path)) return false;
  const byPath = VENDORED.test(path) || BUILT.test(path) || BY_NAME.test(path);
  // An explicit attribute overrides what the path suggests.
  if (byPath && flags.vendored !== false && flags.generated !== false) return false;
  if (flags.generated === false) return true;
  return !isMinified(path, head) && !headerComments(head).some(hasGeneratedMarker);
}

const TYPESCRIPT = /\.[cm]?tsx?$/;
const DECLARATIONS = /\.d\.[cm]?ts$/;
const EMITTED = /(?:\.d)?\.[cm]?[jt]sx?$/;

/**
 * Returns the paths that are committed compiler output, such as `v4/core.cjs` and `v4/core.d.cts`
 * for `src/v4/core.ts`. Both the source and a declaration file must exist, because a hand-written
 * `index.js` beside `src/index.ts` is common.
 */
export function findCompiledOutput(paths: readonly string[]): ReadonlySet<string> {
  const stemsWithSource = new Set<string>();
  const stemsWithDeclarations = new Set<string>();
  for (const path of paths) {
    if (DECLARATIONS.test(path)) {
      stemsWithDeclarations.add(path.replace(DECLARATIONS, ''));
    } else if (TYPESCRIPT.test(path) && /(?:^|\/)src\//.test(path)) {
      stemsWithSource.add(path.replace(/(^|\/)src\//, '$1').replace(TYPESCRIPT, ''));
    }
  }

  return new Set(
    paths.filter((path) => {
      const stem = path.replace(EMITTED, '');
      return stem !== path && stemsWithSource.has(stem) && stemsWithDeclarations.has(stem);
    }),
  );
}

function isMinified(path: string, head: string): boolean {
  if (!SOURCE.test(path) || head.length < MINIFIED_CHARS) return false;
  return head.length / head.split('\n').length > MINIFIED_MEAN;
}

/**
 * Returns the comment lines before the first statement, skipping a shebang and directives such as
 * `'use strict'`.
 */
function headerComments(head: string): string[] {
  const found: string[] = [];
  // Inside a block comment, the pattern that closes it. Null outside.
  let end: RegExp | null = null;
  for (const raw of head.replace(/^\uFEFF/, '').split('\n', HEADER_LINES_MAX)) {
    const line = raw.trim();
    if (end !== null) {
      const close = end.exec(line);
      found.push(close === null ? line : line.slice(0, close.index));
      if (close !== null) end = null;
      continue;
    }

    const isPreamble =
      line === '' ||
      line.startsWith('#!') ||
      /^(['"])use \w+\1;?$/.test(line) ||
      /^(?:<\?xml|<\?php|<!doctype|package )/i.test(line);
    if (isPreamble) continue;

    const single = /^(?:\/\/+|#+|--|;+|%+)(.*)$/.exec(line);
    if (single !== null) {
      found.push(single[1]!);
      continue;
    }

    const open = /^(?:(\/\*)|(<!--)|("""|''')|(\(\*)|(\{-))/.exec(line);
    if (open === null) break;
    const close = ['*/', '-->', open[3] ?? '', '*)', '-}'][
      open.slice(1).findIndex((one) => one !== undefined)
    ]!;
    const rest = line.slice(open[0].length);
    const at = rest.indexOf(close);
    found.push(at < 0 ? rest : rest.slice(0, at));
    if (at < 0) end = new RegExp(close.replaceAll(/[*()}]/g, '\\$&'));
    else if (rest.slice(at + close.length).trim() !== '') break;
  }
  return found;
}

/**
 * Whether a comment line marks the file as generated. Quoted text is ignored, because it only
 * mentions a marker.
 */
function hasGeneratedMarker(comment: string): boolean {
  const unquoted = comment
    .replaceAll(/`[^`]*`|"[^"]*"|'[^'\s][^']*'/g, ' ')
    .replace(/^[\s*#!/]+/, '');
  return (
    /(?:^|\s)@(?:partially-)?generated(?=$|[\s.,;:!<(])/.test(unquoted) ||
    /\bdo not (?:edit|modify|change)\b(?:(?:\s+(?:this(?: file)?|it|by hand|manually|directly|the generated \w+))*\s*(?:$|[.,;:!*<)(-]))/i.test(
      unquoted,
    ) ||
    /\b(?:file|code|module|source|document)s?\b.{0,60}\b(?:auto(?:matically)?[- ]?)generated\b/i.test(
      unquoted,
    ) ||
    /^(?:this (?:file|code|module) (?:is|was) |code |file )?(?:auto(?:matically)?[- ]?generated)\s*(?:$|[.,;:!*(-]|(?:by|from|with|using|via|file|code|on|at)\b)/i.test(
      unquoted,
    ) ||
    /^(?:this (?:file|code|module) (?:is|was|has been) |code |file )generated\s+(?:by|from|with|using|via)\b/i.test(
      unquoted,
    )
  );
}

// ---- .gitattributes
// -----------------------------------------------------------------------------------------------------

const NO_ATTRIBUTES: LinguistAttributes = { generated: null, vendored: null };

/**
 * Builds an attribute lookup from the tracked `.gitattributes` files. `directory` is '' at the top
 * of the repository. Deeper files and later lines take precedence.
 */
export function parseLinguistAttributes(
  files: readonly { readonly directory: string; readonly text: string }[],
): Linguist {
  const rules: { matches(path: string): boolean; readonly says: Partial<LinguistAttributes> }[] =
    [];
  const byDepth = files.toSorted(
    (a, b) =>
      a.directory.split('/').length - b.directory.split('/').length ||
      a.directory.length - b.directory.length,
  );
  for (const { directory, text } of byDepth) {
    for (const line of text.split('\n')) {
      const [pattern = '', ...attributes] = line.trim().split(/\s+/);
      const hasNoPlainPattern =
        pattern === '' || pattern.startsWith('#') || pattern.startsWith('"');
      if (hasNoPlainPattern || rules.length >= RULES_MAX) continue;
      const flags = parseAttributes(attributes);
      const matches = compileAttributePattern(pattern, directory);
      if (flags !== null && matches !== null) rules.push({ matches, says: flags });
    }
  }

  if (rules.length === 0) return () => NO_ATTRIBUTES;
  return (path) => {
    let flags = NO_ATTRIBUTES;
    for (const rule of rules) if (rule.matches(path)) flags = { ...flags, ...rule.says };
    return flags;
  };
}

function parseAttributes(attributes: readonly string[]): Partial<LinguistAttributes> | null {
  const flags: { generated?: boolean | null; vendored?: boolean | null } = {};
  for (const attribute of attributes) {
    const match = /^([-!]?)linguist-(generated|vendored)(?:=(.*))?$/.exec(attribute);
    if (match === null) continue;
    flags[match[2] as 'generated' | 'vendored'] =
      // In `.gitattributes`, `!name` makes an attribute unspecified, and `-name` makes it false.
      match[1] === '!' ? null : match[1] !== '-' && !/^(?:false|0|no|off)$/i.test(match[3] ?? '');
  }
  return Object.keys(flags).length === 0 ? null : flags;
}

/**
 * Compiles a `.gitattributes` pattern. A pattern without a slash matches a file name at any depth.
 * A pattern with a slash is relative to `directory`. Directories never match.
 */
function compileAttributePattern(
  pattern: string,
  directory: string,
): ((path: string) => boolean) | null {
  const anchored = pattern.replace(/^\//, '');
  const below = directory === '' ? '' : `${directory}/`;
  const isNameOnly = !pattern.includes('/');
  // `compileGlob` also matches everything below a matched directory, which an attribute pattern
  // does not. To compensate, a pattern without a slash is matched against the file name only. Any
  // other pattern must have as many segments as the path, unless it has `**`.
  const glob = compileGlob(isNameOnly ? anchored : anchored.replaceAll(/[{}]/g, '\\$&'));
  if (!glob.ok || pattern.endsWith('/')) return null;

  const depth = anchored.includes('**') ? null : anchored.split('/').length;
  return (path) => {
    if (!path.startsWith(below)) return false;
    const rest = path.slice(below.length);
    if (isNameOnly) return glob.matches(rest.slice(rest.lastIndexOf('/') + 1));
    return (depth === null || rest.split('/').length === depth) && glob.matches(rest);
  };
}
