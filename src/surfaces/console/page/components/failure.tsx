/**
 * Shows a problem to a person: its cause, its invalid fields, and its next step as something that
 * the console offers.
 */
import { withDisplayNames } from '../../../../core/structures/plain-names.ts';
import type { FieldError, NextStep, Problem } from '../api.ts';
import { type Content, escapeInvisible, type View } from '../format.ts';
import { link, path } from '../router.ts';

/** The labels of the forms' fields whose name in the API is another word. */
const FIELD_LABELS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    costMax: 'Limit',
    timeoutMs: 'Time limit',
    members: 'To',
    sample: 'Members to ask',
    quorum: 'Enough answers',
    decline: 'Comment',
    correlation: 'Message id',
    q: 'Search',
    'idempotency-key': 'Idempotency key',
  }),
);

/** What to do, and the page on which to do it. */
type Advice = readonly [text: string, href?: string];

const ADVICE: Readonly<Record<NextStep['action'], (step: NextStep) => Advice | null>> = {
  'list-runs': () => ['Show all runs', link('/runs')],
  'start-run': () => ['Start a new task', link('/runs/new')],
  'show-run': (step) => [`Show run ${step.run}`, runLink(step)],
  'resume-run': (step) => [`Resume run ${step.run} on its page`, runLink(step)],
  review: (step) =>
    step.run === undefined
      ? ['Show the inbox', link('/inbox')]
      : ['Show what needs review', runLink(step)],
  reply: (step) => [`Reply to ${step.task}`, runLink(step)],
  land: (step) => [
    step.task === undefined
      ? 'Land the tasks that you want from their own pages'
      : `Land ${step.task}`,
    runLink(step),
  ],
  'lift-halt': () => ['Lift the halt in the banner at the top of the page, and then try again.'],
  'show-dead-letters': () => ['Show the dead letters', link('/dead-letters')],
  'try-again': () => ['Check the present state on this page, and then try again.'],
  'raise-limit': () => ['Choose a higher limit, and then try again.'],
  'sign-in': () => ['Sign in again.'],
  'correct-input': () => null,
};

export function Failure({
  problem,
  children,
}: {
  readonly problem: Problem;
  readonly children?: Content;
}): View {
  const [headline, ...lines] = describeProblem(problem);
  return (
    <div class="notice failure tone-bad" role="alert">
      <b>{headline}</b>
      {lines.map((line) => (
        <span>{line}</span>
      ))}
      {renderNext(problem)} {children}
    </div>
  );
}

/**
 * The cause of a problem, followed by its further facts. Invalid fields replace the texts that are
 * meant for programmers.
 */
export function describeProblem({
  code,
  detail,
  details = [],
  fields = [],
}: Problem): readonly string[] {
  if (fields.length === 0) return [...new Set([detail, ...details])].map(withDisplayNames);
  const label = code === 'invalid-data' ? dataLabel : formLabel;
  return fields.map((field) => escapeInvisible(`${label(field)}: ${field.problem}`));
}

function renderNext({ step, next = '' }: Problem): View | null {
  if (step !== undefined) {
    const [text, href] = ADVICE[step.action](step) ?? [];
    if (text === undefined) return null;
    return <span>{href === undefined ? text : <a href={href}>{text}</a>}</span>;
  }

  // The console has no action for this.
  const text = withDisplayNames(next);
  if (!text.startsWith('skein ')) return text === '' ? null : <span>{text}</span>;
  return (
    <span>
      In a terminal, run <code>{text}</code>
    </span>
  );
}

function runLink({ run = '', task }: NextStep): string {
  return link(task === undefined ? path`/runs/${run}` : path`/runs/${run}/tasks/${task}`);
}

/** A field of a form, such as "Comments 2, text" for `/comments/1/text`. */
function formLabel(field: FieldError): string {
  const [name = 'input', ...inner] = segments(field);
  const rest = inner.map((part) => (/^\d+$/.test(part) ? ` ${Number(part) + 1}` : `, ${part}`));
  return (FIELD_LABELS.get(name) ?? name.charAt(0).toUpperCase() + name.slice(1)) + rest.join('');
}

/** A field of the data that the person gave, under its own name, such as `items[0].price`. */
function dataLabel(field: FieldError): string {
  const parts = segments(field).map((part, i) =>
    /^\d+$/.test(part) ? `[${part}]` : i === 0 ? part : `.${part}`,
  );
  return parts.length === 0 ? 'The value' : parts.join('');
}

function segments(field: FieldError): string[] {
  const parts = field.path.split('/').filter(Boolean);
  return parts.map((part) => part.replaceAll('~1', '/').replaceAll('~0', '~'));
}
