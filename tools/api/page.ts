/** The API reference as Markdown. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { list } from '../reference/markdown.ts';
import { type Catalog, catalogOf, entryOf } from './entries.ts';
import { type Export, exportsOf } from './exports.ts';

const INTRODUCTION = `# API reference

<!-- Generated from TSDoc by \`npm run generate\`. Do not edit. -->

This page lists what you call or pass, with its defaults. The package's \`.d.ts\` files, which your editor shows, have the exact types and the full TSDoc: details, limits, errors and examples.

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

export function apiPage(entry: string, ...otherEntries: readonly string[]): string {
  const current = exportsOf(entry);
  // `skein/member` repeats the errors and the types that it shares with `joinMesh`.
  const inRoot = new Set(current.map(({ name }) => name));
  const others = otherEntries.flatMap((path) =>
    exportsOf(path).filter(({ name }) => !path.endsWith('member.ts') || !inRoot.has(name)),
  );
  const all = [...current, ...others, ...adapterExports(entry)];
  const catalog = catalogOf(all);
  const sections = Map.groupBy(all, ({ section }) => section);
  const titles = [...sections.keys()];
  return `${[
    INTRODUCTION,
    titles.map((title) => `[${title}](#${title.toLowerCase().replaceAll(' ', '-')})`).join(', '),
    ...[...sections].flatMap(([title, exports]) => [
      `## ${title}`,
      ...importHint(exports[0]!),
      ...sectionBlocks(exports, catalog),
    ]),
  ].join('\n\n')}\n`;
}

function sectionBlocks(exports: readonly Export[], catalog: Catalog): string[] {
  const entries = exports.map((each) => entryOf(each, catalog));
  const sections = entries.filter(({ hasHeading }) => hasHeading).map(({ text }) => text);
  const lines = entries.filter(({ hasHeading }) => !hasHeading).map(({ text }) => text);
  return lines.length === 0 ? sections : [...sections, '### Other exports', list(lines)];
}

/** The root does not export them, because each needs its SDK. What both export is listed once. */
function adapterExports(entry: string): readonly Export[] {
  const paths = ['ai-sdk.ts', 'openai-agents.ts'].map((name) => join(dirname(entry), name));
  const [first = [], second = []] = paths
    .filter((path) => existsSync(path))
    .map((path) => exportsOf(path));
  const isIn = (exports: readonly Export[], { section }: Export): boolean =>
    exports.some((one) => one.section === section);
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
