/** What an agent may call from its own program: each tool is one call of `skein`, and its answer the document that a pipe gets. */
import { type Static, type TObject, Type } from 'typebox';

export interface Tool {
  readonly name: string;
  readonly does: string;
  readonly takes: TObject;
  /** It changes nothing. */
  readonly reads: boolean;
  /** Without `tasks`: these are piped in. */
  args(input: unknown): readonly string[];
}

function tool<T extends TObject>(
  name: string,
  reads: boolean,
  does: string,
  takes: T,
  args: (input: Static<T>) => readonly string[],
): Tool {
  return { name, reads, does, takes, args: (input) => args(input as Static<T>) };
}

const text = (description: string): ReturnType<typeof Type.String> =>
  Type.String({ minLength: 1, maxLength: 16_000, description });
const closed = { additionalProperties: false };
const run = Type.Optional(text('a run: 12; without it the newest'));

/** A flag with its value as one word, so that no value is taken for a flag. */
const flag = (name: string, value: string | number | undefined): readonly string[] =>
  value === undefined ? [] : [`--${name}=${value}`];
const flags = (name: string, values: readonly string[] = []): readonly string[] => values.flatMap((value) => flag(name, value));

export const TOOLS: readonly Tool[] = [
  tool(
    'status',
    true,
    'How a run goes or how it ended: tasks, what landed on its branch, what was refused and why, cost. Also of the live mesh.',
    Type.Object({ of: Type.Optional(text('12 (a run), mesh, sector/3, agent/812; without it the newest run')) }, closed),
    ({ of }) => ['status', ...(of === undefined ? [] : ['--', of])],
  ),
  tool('runs', true, 'All runs in this repository, the newest first.', Type.Object({}, closed), () => ['runs']),
  tool(
    'plan',
    true,
    'What a run of these tasks would do: order, critical path, limits and every command. Starts nothing.',
    Type.Object({ tasks: Type.Array(text('a task in words'), { minItems: 1, maxItems: 100 }) }, closed),
    () => ['plan'],
  ),
  tool(
    'explain',
    true,
    'Every step from what was asked for to what came of it, with who decided: why a task landed, was refused or is still open.',
    Type.Object({ what: text('id of a task or a message'), run }, closed),
    ({ what, run: of }) => ['explain', ...flag('run', of), '--', what],
  ),
  tool(
    'review',
    true,
    'The changes of a run that need review, with their reasons and diffs. Show them to the user: only a person may approve or reject them.',
    Type.Object({ run }, closed),
    ({ run: of }) => ['review', ...(of === undefined ? [] : ['--', of])],
  ),
  tool(
    'verify',
    true,
    "Recomputes a run's signed ledger and says whether anything in it was changed since.",
    Type.Object({ run }, closed),
    ({ run: of }) => ['verify', ...(of === undefined ? [] : ['--', of])],
  ),
  tool(
    'recall',
    true,
    'What agents and people learned about this repository, with how sure it is, why it was found, and what is not known.',
    Type.Object(
      { question: text('words to look for'), limit: Type.Optional(Type.Integer({ minimum: 1, maximum: 100 })) },
      closed,
    ),
    ({ question, limit }) => ['memory', ...flag('limit', limit), '--', 'recall', question],
  ),
  tool(
    'learn',
    false,
    'Remembers something for whoever works here next. Only what was seen or measured here and is not plain from the code.',
    Type.Object(
      {
        text: text('one statement that is understood without its context'),
        fact: Type.Optional(text('the same with one answer, "node version = 24": another answer then shows as a conflict')),
        confidence: Type.Optional(Type.Integer({ minimum: 1, maximum: 100, description: 'percent' })),
        tags: Type.Optional(Type.Array(text('a tag'), { maxItems: 16 })),
      },
      closed,
    ),
    ({ text: said, fact, confidence, tags }) => [
      'memory',
      ...flag('fact', fact),
      ...flag('confidence', confidence),
      ...flags('tag', tags),
      '--',
      'learn',
      said,
    ],
  ),
  tool(
    'halt',
    false,
    'Stops at once every program that Skein runs here, or those of one run or agent. Only a person ends a halt.',
    Type.Object({ what: Type.Optional(text('run/12 or agent/NAME; without it everything')), reason: text('why') }, closed),
    ({ what, reason }) => ['halt', ...flag('reason', reason), ...(what === undefined ? [] : ['--', what])],
  ),
];

/** Only where a person said so; agents and limits are that person's, never the caller's. */
export const RUN_TOOL: Tool = tool(
  'run',
  false,
  'Runs agents on tasks, each in a private clone; only what the checks of this repository accept lands, on a branch of its own. Without tasks it looks for what the repository itself asks for. Answers at the end, or after wait_s while the run goes on: then ask for its status.',
  Type.Object(
    {
      tasks: Type.Optional(Type.Array(text('a task in words, with everything its agent has to know'), { maxItems: 100 })),
      wait_s: Type.Optional(Type.Integer({ minimum: 1, maximum: 3600, description: 'default 50' })),
    },
    closed,
  ),
  () => ['run'],
);
