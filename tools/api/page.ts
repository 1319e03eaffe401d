/** The API reference as Markdown. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import ts from 'typescript-classic';
import { type Export, exportsOf } from './exports.ts';

interface Comment {
  readonly text: string;
  readonly tags: readonly { readonly name: string; readonly text: string }[];
}

const INTRODUCTION = `# API reference

<!-- Generated from TSDoc by \`npm run generate\`. Do not edit. -->

An entry point loads only what its capability needs. Each one but \`skein/shards\` and the adapters also exports the [errors](#errors), and of those all but the client export the [contracts](#contracts).

| Entry point | Exports |
|---|---|
| \`skein/fleet\` | [Fleets](#fleets), and their [agents and messages](#agents-and-messages) |
| \`skein/client\` | The [client](#client) of the HTTP API, for any runtime with \`fetch\` |
| \`skein/member\` | [Remote members](#remote-members) of a mesh, for any runtime with \`WebSocket\` or \`fetch\` |
| \`skein/testing\` | The simulator, replay and fuzzing, for [testing](#testing) |
| \`skein/memory\` | [Memory](#memory) |
| \`skein/mesh\` | The [mesh](#mesh) |
| \`skein/runs\` | [Runs](#runs) and [goals](#goals) |
| \`skein\` | Everything on this page except a fleet's shards, remote members, the decision blocks and the adapters |
| \`skein/ai-sdk\` | The adapter for the [AI SDK](#ai-sdk), and [chats](#models-and-chats) |
| \`skein/openai-agents\` | The adapter for the [OpenAI Agents SDK](#openai-agents-sdk), and [chats](#models-and-chats) |
| \`skein/shards\` | Only [shards in a fleet](#shards-in-a-fleet) |
| \`skein/decide\` | [Decision blocks](#decision-blocks) |

The package also has \`skein/checks\`, with parsers and import graphs for the programs of a [goal](../guides/goals.md); \`skein/delegation\`, the built-in goals; and \`skein/cli\`, which runs the CLI inside your process.`;

const TAG_LABELS: Readonly<Record<string, string>> = {
  returns: 'Returns',
  throws: 'Throws',
  defaultValue: 'Default',
  default: 'Default',
};

export function apiPage(entry: string, ...otherEntries: readonly string[]): string {
  const current = exportsOf(entry);
  // `skein/member` repeats the errors and the types that it shares with `joinMesh`.
  const inRoot = new Set(current.map(({ name }) => name));
  const others = otherEntries.flatMap((path) =>
    exportsOf(path).filter(({ name }) => !path.endsWith('member.ts') || !inRoot.has(name)),
  );
  const sections = Map.groupBy(
    [...current, ...others, ...adapterExports(entry)],
    ({ section }) => section,
  );
  const titles = [...sections.keys()];
  return `${[
    INTRODUCTION,
    titles.map((title) => `[${title}](#${title.toLowerCase().replaceAll(' ', '-')})`).join(' · '),
    ...[...sections].flatMap(([title, exports]) => [
      `## ${title}`,
      ...importHint(exports[0]!),
      ...exports.flatMap(describe),
    ]),
  ].join('\n\n')}\n`;
}

/** The root does not export them, because each needs its SDK. What both export is listed once. */
function adapterExports(entry: string): readonly Export[] {
  const paths = ['ai-sdk.ts', 'openai-agents.ts'].map((name) => join(dirname(entry), name));
  const [first = [], second = []] = paths
    .filter((path) => existsSync(path))
    .map((path) => exportsOf(path));
  const isIn = (list: readonly Export[], { section }: Export): boolean =>
    list.some((one) => one.section === section);
  const shared = first.filter((one) => isIn(second, one));
  return [
    ...[...first, ...second].filter((one) => !isIn(shared, one)),
    ...shared.map((one) => ({
      ...one,
      entryPoint: `${one.entryPoint}\` or \`${second[0]!.entryPoint}`,
    })),
  ];
}

function importHint({ entryPoint }: Export): readonly string[] {
  return entryPoint === undefined ? [] : [`Import these from \`${entryPoint}\`.`];
}

function describe({ name, declarations, specifier }: Export): readonly string[] {
  const comment = [specifier, ...declarations].map(commentOf).find(({ text }) => text !== '');
  if (comment === undefined) throw new Error(`the public export ${name} needs a TSDoc comment`);
  const current = declarations.filter((each) => !isHidden(each));
  const overloads = current.filter(
    (each) => ts.isFunctionDeclaration(each) && each.body === undefined,
  );
  const shown = overloads.length > 0 ? overloads : current;
  const examples = comment.tags
    .filter((tag) => tag.name === 'example')
    .map(({ text }) => text.replaceAll(/^```\w*\n?|\n?```$/g, ''));
  return [
    `### \`${name}\``,
    comment.text,
    ...(shown.some(hasSignature)
      ? [codeBlock('a declaration', shown.map(signatureOf).join('\n'))]
      : []),
    notesOf(comment)
      .map((note) => `- ${note}`)
      .join('\n'),
    ...shown.map(memberTable),
    ...examples.map((example) =>
      codeBlock('an excerpt; the guides have complete programs', example),
    ),
  ].filter((part) => part !== '');
}

/** A plain interface or class says nothing in its first line that the heading does not. */
function hasSignature(node: ts.Statement): boolean {
  if (!ts.isInterfaceDeclaration(node) && !ts.isClassDeclaration(node)) return true;
  return node.heritageClauses !== undefined && abstractBase(node) === undefined;
}

/**
 * The imported abstract class that a class extends. Such a class only splits the source, so its
 * members count as the subclass's.
 */
function abstractBase(
  node: ts.ClassDeclaration | ts.InterfaceDeclaration,
): ts.ClassDeclaration | undefined {
  const file = node.getSourceFile();
  const name = node.heritageClauses?.[0]?.types[0]?.expression.getText();
  const imported = file.statements.filter(ts.isImportDeclaration).find(({ importClause }) => {
    const names = importClause?.namedBindings;
    return (
      names !== undefined &&
      ts.isNamedImports(names) &&
      names.elements.some((one) => one.name.text === name)
    );
  });
  const specifier = imported?.moduleSpecifier.getText().slice(1, -1);
  if (specifier?.startsWith('.') !== true) return undefined;
  const path = join(dirname(file.fileName), specifier);
  return ts
    .createSourceFile(path, readFileSync(path, 'utf8'), ts.ScriptTarget.Latest, true)
    .statements.filter(ts.isClassDeclaration)
    .find(
      (one) =>
        one.name?.text === name &&
        one.modifiers?.some(({ kind }) => kind === ts.SyntaxKind.AbstractKeyword) === true,
    );
}

function membersOf(
  node: ts.ClassDeclaration | ts.InterfaceDeclaration,
): readonly (ts.TypeElement | ts.ClassElement)[] {
  const base = abstractBase(node);
  return [...node.members, ...(base === undefined ? [] : membersOf(base))];
}

function signatureOf(node: ts.Node): string {
  const source = node.getSourceFile().text;
  let end = node.end;
  if (ts.isInterfaceDeclaration(node) || ts.isClassDeclaration(node)) {
    end = node.members.pos - 1;
  } else if (ts.isVariableStatement(node)) {
    end = node.declarationList.declarations[0]!.type?.end ?? end;
  } else if (ts.isPropertyDeclaration(node)) {
    end = node.type?.end ?? node.name.end;
  } else if (ts.isFunctionLike(node) && 'body' in node) {
    end = node.body?.pos ?? end;
  }
  const text = source.slice(node.getStart(), end);
  return text
    .replace(/^(?:(?:export|async|override|readonly) )+/, '')
    .replaceAll(/(?<=[{;]\s+)readonly /g, '')
    .replace(/[;\s]+$/, '');
}

function memberTable(node: ts.Statement): string {
  if (!ts.isInterfaceDeclaration(node) && !ts.isClassDeclaration(node)) return '';
  const rows = membersOf(node)
    .filter(
      (member) =>
        member.name !== undefined && !ts.isPrivateIdentifier(member.name) && !isHidden(member),
    )
    .map((member) => {
      const comment = commentOf(member);
      const signature = signatureOf(member).replaceAll(/\/\*\*[^]*?\*\/|\/\/ .*/g, '');
      return `| \`${cell(signature.replaceAll('`', "'"))}\` | ${cell([comment.text, ...notesOf(comment)].join(' '))} |`;
    });
  return rows.length === 0 ? '' : ['| Member | Description |', '|---|---|', ...rows].join('\n');
}

function notesOf({ tags }: Comment): readonly string[] {
  return tags.flatMap(({ name, text }) => {
    if (name === 'param') return [text.replace(/^(\S+)\s+(?:- )?/, '`$1`: ')];
    return name in TAG_LABELS ? [`${TAG_LABELS[name]}: ${text}`] : [];
  });
}

function commentOf(node: ts.Node): Comment {
  const leading = node.getSourceFile().text.slice(node.pos, node.getStart());
  const body = [...leading.matchAll(/\/\*\*([^]*?)\*\//g)].at(-1)?.[1] ?? '';
  const [text = '', ...tags] = body
    .replaceAll(/^[ \t]*\* ?/gm, '')
    .replaceAll(/\{@link (\S+)\}/g, '`$1`')
    .split(/(?:^|\s)@(?=(?:param|returns|throws|example|internal|default|defaultValue)\b)/);
  return {
    text: text.trim(),
    tags: tags.map((tag) => ({ name: /^\w+/.exec(tag)![0], text: tag.replace(/^\w+/, '').trim() })),
  };
}

function isHidden(node: ts.Node): boolean {
  return commentOf(node).tags.some(({ name }) => name === 'internal');
}

function codeBlock(what: string, code: string): string {
  return `<!-- not executed: ${what} -->\n\`\`\`ts\n${code}\n\`\`\``;
}

function cell(text: string): string {
  return text.replaceAll(/\s+/g, ' ').replaceAll('|', '\\|').trim();
}
