/**
 * The instructions for an agent that drafts a task file from a specification, and the validation of
 * its draft.
 */
import type { work } from '../../contracts/index.ts';
import { parseTaskFile } from '../read-tasks.ts';

export type DraftFormat = 'md' | 'yaml' | 'json';

/** The name of the specification in the agent's clone. */
export const SPEC_FILE = 'skein-spec.md';
// A longer specification is not quoted in the instructions, which must fit in a task's text.
const INLINE_BYTES_MAX = 24 * 1024;

const EXAMPLES: Readonly<Record<DraftFormat, string>> = {
  md: `- [ ] Reject empty names (id: names, claims: src/parser/**, test/parser/**, checks: \`node --test test/parser/names.test.js\`)
  Make parse() throw a SyntaxError for an empty name, and add the test.
- [ ] Document what the parser rejects (id: docs, needs: names, claims: docs/**)
  List each rejected input with its error message.`,
  yaml: `tasks:
  - id: names
    title: Reject empty names
    text: Make parse() throw a SyntaxError for an empty name, and add the test.
    claims: ["src/parser/**", "test/parser/**"]
    checks: ["node --test test/parser/names.test.js"]
  - id: docs
    title: Document what the parser rejects
    text: List each rejected input with its error message.
    needs: [names]
    claims: ["docs/**"]`,
  json: `[
  { "id": "names", "title": "Reject empty names", "text": "Make parse() throw a SyntaxError for an empty name, and add the test.",
    "claims": ["src/parser/**", "test/parser/**"], "checks": ["node --test test/parser/names.test.js"] },
  { "id": "docs", "title": "Document what the parser rejects", "text": "List each rejected input with its error message.",
    "needs": ["names"], "claims": ["docs/**"] }
]`,
};

export function draftFileName(format: DraftFormat): string {
  return `skein-tasks.${format}`;
}

/**
 * Returns the agent's instructions. `checks` are the commands that every change of a run must pass.
 */
export function draftingText(spec: string, format: DraftFormat, checks: readonly string[]): string {
  const rules = [
    'Each task goes to a separate coding agent, which sees the repository and that task, but not the specification. Put every requirement that it needs into the text of the task.',
    'Together the tasks cover the whole specification, and nothing that the repository already does.',
    `Each task must pass the repository's checks by itself${checks.length === 0 ? '' : ` (${checks.slice(0, 8).join('; ').slice(0, 1000)})`}, so a new test belongs in the same task as the code that makes it pass.`,
    '"needs" lists the ids of the tasks that must be finished first. Tasks without it run in parallel, so name only real dependencies, and no cycle.',
    '"claims" lists globs, relative to the repository root, of all files that the task may create or change. Parallel tasks should not claim the same file.',
    '"checks" is optional: shell commands that fail now and pass once the task is done.',
    'Use no other attributes.',
  ];
  return [
    `Read the repository as far as you need, and write the task list to the file ${draftFileName(format)}. Do not implement anything. If the file exists, it is your earlier draft: correct it.`,
    rules.map((rule) => `- ${rule}`).join('\n'),
    `The file has this form:\n\n${EXAMPLES[format]}`,
    Buffer.byteLength(spec) > INLINE_BYTES_MAX
      ? `The specification is in the file ${SPEC_FILE}. Read all of it.`
      : `The specification, which is also in the file ${SPEC_FILE}:\n\n${spec}`,
  ].join('\n\n');
}

/** The result of validating a draft. */
export type Verdict =
  | {
      readonly ok: true;
      readonly tasks: readonly work.TaskSpec[];
      readonly notes: readonly string[];
    }
  | { readonly ok: false; readonly errors: readonly string[] };

/**
 * Validates a draft. It must be a task file that `skein run` accepts, without the attributes that
 * only the user may set.
 */
export async function validateDraft(text: string, format: DraftFormat): Promise<Verdict> {
  const name = draftFileName(format);
  // Require a checkbox. The parser also accepts plain lines, and would turn an agent's apology into
  // a task.
  if (format === 'md' && !/^\s*(?:[-*+]|\d+[.)])\s+\[ \]/m.test(text)) {
    return { ok: false, errors: [`${name} has no open task; start each task with "- [ ] "`] };
  }
  const parsed = await parseTaskFile(Buffer.from(text), name);
  if (!parsed.ok) {
    return {
      ok: false,
      errors: parsed.problems.map(
        ({ line, what, todo }) => `${line > 0 ? `line ${line}: ` : ''}${what}; ${todo}`,
      ),
    };
  }
  if (parsed.tasks.length === 0) return { ok: false, errors: [`${name} has no open task`] };
  const errors = parsed.tasks.flatMap(({ id, agent, allow = [], mends }) =>
    Object.entries({ agent: agent !== null, allow: allow.length > 0, repairs: mends !== null })
      .filter(([, isSet]) => isSet)
      .map(
        ([attribute]) =>
          `task ${id} has the attribute "${attribute}", which only the user may set; remove it`,
      ),
  );
  return errors.length > 0 ? { ok: false, errors } : parsed;
}
