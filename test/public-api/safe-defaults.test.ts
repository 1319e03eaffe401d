/**
 * The defaults are the safe choice, so the programs that users copy need no option for safety,
 * apart from `stableKeys`.
 */
import { globSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';

const PROGRAMS = globSync(
  ['src/surfaces/cli/**/{*starter,init*}.ts', 'examples/**/*.{ts,mts,mjs,py,yaml}'],
  {
    exclude: (path) => /\.test\.ts$|node_modules/.test(path),
  },
);

/** Each option with a use that must be found, so that a pattern cannot stop matching unnoticed. */
const SAFETY_OPTIONS = [
  [/\bstrictReplay\b/, 'fleet({ strictReplay: true })'],
  [/\bonConflict: ['"]throw/, "app.send(Order, data, { onConflict: 'throw' })"],
  [/\bgroup: false\b/, "chatAgent('support', settings, { group: false })"],
  [/\btoolSteps\b/, 'durable(ctx, settings, { toolSteps: { mail: { maxAttempts: 1 } } })'],
  [/\bcommitLog\b/, "joinMesh({ commitLog: 'commits' })"],
  [/\bkeep(?:Outputs|ResultsMs): Infinity\b/, 'fleet({ keepOutputs: Infinity })'],
  [/\bsandbox: (?:['"]?full|\{ enabled: true)/, 'policies:\n  sandbox: full'],
  // With another ordering key, `statePerUser` states a fact that Skein asks for. Without one, it
  // would only be a precaution.
  [
    /defineContract\((?:(?!orderingKey|\);\n)[^])*?\bstatePerUser\b(?:(?!orderingKey)[^])*?\);\n/,
    "defineContract('ask', schema, { user: 'user', statePerUser: true });\n",
  ],
];

const findSafetyOptions = (text) =>
  SAFETY_OPTIONS.flatMap(([pattern]) => pattern.exec(text)?.[0] ?? []);

it('no starter or example sets an option for safety alone', () => {
  expect(PROGRAMS).toEqual(
    expect.arrayContaining([
      'src/surfaces/cli/fleet/starter.ts',
      'src/surfaces/cli/fleet/shards-starter.ts',
      'examples/chat/chat.ts',
    ]),
  );
  const found = PROGRAMS.flatMap((path) =>
    findSafetyOptions(readFileSync(path, 'utf8')).map((use) => `${path}: ${use}`),
  );
  expect(found).toEqual([]);
});

it('the search finds each option for safety, and accepts facts about a program', () => {
  for (const [, use] of SAFETY_OPTIONS) expect(findSafetyOptions(use), use).toHaveLength(1);
  const fact =
    "defineContract('note', schema, { user: 'from', statePerUser: true, orderingKey: 'list', stableKeys: true });\n";
  expect(findSafetyOptions(fact)).toEqual([]);
});
