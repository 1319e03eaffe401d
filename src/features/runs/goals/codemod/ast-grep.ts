/**
 * Reads, matches and applies ast-grep rule files through the optional package `@ast-grep/napi`.
 * Only fixes that are a plain template string are supported, because Skein can apply those exactly
 * as ast-grep would. Rules with other fixes (expanded ranges, several alternatives) are skipped and
 * reported in `notes`.
 */
import type { NapiConfig, SgNode } from '@ast-grep/napi';

export interface Rule {
  readonly id: string;
  readonly message: string;
  readonly language: string;
  readonly fix: string;
  readonly config: NapiConfig;
}

export type RuleFile =
  | { readonly ok: true; readonly rules: readonly Rule[]; readonly notes: readonly string[] }
  | { readonly ok: false; readonly why: string };

type Api = typeof import('@ast-grep/napi');

const LANGUAGES: Readonly<Record<string, readonly [language: string, files: RegExp]>> = {
  javascript: ['JavaScript', /\.(?:[cm]?js|jsx)$/],
  js: ['JavaScript', /\.(?:[cm]?js|jsx)$/],
  jsx: ['JavaScript', /\.(?:[cm]?js|jsx)$/],
  typescript: ['TypeScript', /\.[cm]?ts$/],
  ts: ['TypeScript', /\.[cm]?ts$/],
  tsx: ['Tsx', /\.tsx$/],
  css: ['Css', /\.css$/],
  html: ['Html', /\.(?:x?html|htm)$/],
};

/** Parses a YAML rule file. If `id` is given, only the rules with that id are returned. */
export async function readRules(text: string, id: string | null): Promise<RuleFile> {
  const yaml = await import('yaml');
  const rules: Rule[] = [];
  const notes: string[] = [];
  for (const document of yaml.parseAllDocuments(text)) {
    const [error] = document.errors;
    if (error !== undefined) {
      const [why = ''] = error.message.split('\n');
      return { ok: false, why };
    }

    const value = document.toJS() as Record<string, unknown> | null;
    if (value === null || typeof value !== 'object' || typeof value.rule !== 'object') continue;
    const name = typeof value.id === 'string' ? value.id : `rule ${rules.length + 1}`;
    if (id !== null && name !== id) continue;

    const requestedLanguage =
      typeof value.language === 'string' ? value.language.toLowerCase() : '';
    const language = LANGUAGES[requestedLanguage];
    if (language === undefined) {
      notes.push(
        `${name}: language '${requestedLanguage}' is not supported (use JavaScript, TypeScript, Tsx, Css or Html)`,
      );
    } else if (value.fix === undefined) {
      notes.push(`${name}: the rule has no fix to apply`);
    } else if (typeof value.fix !== 'string') {
      notes.push(`${name}: only a string fix is supported; run ast-grep directly for other fixes`);
    } else {
      rules.push({
        id: name,
        message: typeof value.message === 'string' ? value.message : '',
        language: requestedLanguage,
        fix: value.fix.replace(/\n$/, ''),
        config: matcherConfig(value),
      });
    }
  }

  if (rules.length === 0 && notes.length === 0) {
    const why = id === null ? 'the file has no rule' : `the file has no rule named ${id}`;
    return { ok: false, why };
  }
  return { ok: true, rules, notes };
}

/** Picks the fields of a rule that ast-grep needs to match it. ast-grep validates them. */
function matcherConfig({
  rule,
  constraints,
  utils,
  transform,
}: Record<string, unknown>): NapiConfig {
  const config: NapiConfig = { rule: rule as NapiConfig['rule'] };
  if (constraints !== undefined) config.constraints = constraints as NapiConfig['constraints'];
  if (utils !== undefined) config.utils = utils as NapiConfig['utils'];
  if (transform !== undefined) config.transform = transform;
  return config;
}

export async function loadAstGrep(): Promise<Api | null> {
  return import('@ast-grep/napi').then(
    (module) => module,
    () => null,
  );
}

export function ruleAppliesTo(rule: Rule, path: string): boolean {
  const [, files] = LANGUAGES[rule.language]!;
  return files.test(path);
}

/**
 * Returns the 1-based line of each match. Nested matches are omitted, because a fix replaces the
 * outer one.
 */
export function matchingLines(api: Api, rule: Rule, text: string): number[] {
  const matches = parseSource(api, rule, text).findAll(rule.config);
  return outermost(matches).map((node) => node.range().start.line + 1);
}

export function applyFix(api: Api, rule: Rule, text: string): string {
  const root = parseSource(api, rule, text);
  const edits = outermost(root.findAll(rule.config)).map((node) =>
    node.replace(expandFixTemplate(rule.fix, node, text)),
  );
  return edits.length === 0 ? text : root.commitEdits(edits);
}

function parseSource(api: Api, rule: Rule, text: string): SgNode {
  const [language] = LANGUAGES[rule.language]!;
  return api.parse(language, text).root();
}

function outermost(nodes: readonly SgNode[]): SgNode[] {
  const outerFirst = nodes.toSorted(
    (a, b) =>
      a.range().start.index - b.range().start.index || b.range().end.index - a.range().end.index,
  );
  const kept: SgNode[] = [];
  for (const node of outerFirst) {
    const keptEnd = kept.at(-1)?.range().end.index ?? 0;
    if (node.range().start.index >= keptEnd) kept.push(node);
  }
  return kept;
}

/**
 * Expands `$A` and `$$$ARGS` in a fix template, and indents its continuation lines like the match.
 */
function expandFixTemplate(fix: string, node: SgNode, text: string): string {
  const { line, column } = node.range().start;
  const beforeMatch = text.split('\n')[line]!.slice(0, column);
  const indent = beforeMatch.replace(/\S.*/s, '');

  const expand = (variable: string): string => {
    if (!variable.startsWith('$$$')) {
      const name = variable.slice(1);
      return node.getMatch(name)?.text() ?? node.getTransformed(name) ?? '';
    }
    const nodes = node.getMultipleMatches(variable.slice(3));
    const first = nodes.at(0);
    const last = nodes.at(-1);
    if (first === undefined || last === undefined) return '';
    return textBetween(text, first.range().start, last.range().end);
  };
  return fix.replaceAll('\n', `\n${indent}`).replaceAll(/(?:\$\$\$|\$)[A-Z_][A-Z0-9_]*/g, expand);
}

interface Position {
  readonly line: number;
  readonly column: number;
}

function textBetween(text: string, start: Position, end: Position): string {
  const lines = text.split('\n').slice(start.line, end.line + 1);
  lines[lines.length - 1] = lines.at(-1)!.slice(0, end.column);
  lines[0] = lines[0]!.slice(start.column);
  return lines.join('\n');
}
