/**
 * The form with which a person answers a request in the inbox. Its fields follow the JSON Schema of
 * the contract's result.
 */
import { openFormDraft, useDraftedForm } from '../../form-drafts.ts';
import {
  Action,
  escapeInvisible,
  Failure,
  post,
  type Schema,
  toast,
  useAction,
  useMissingRoleReason,
  useSession,
  type View,
} from '../../ui.ts';

type Question = Schema<'MemberQuestion'>;

export const BROADCAST = 'operator.intent.broadcast.v1';

/**
 * The parts of a JSON Schema that choose an input. The fleet validates the answer against all of
 * it.
 */
interface JsonSchema {
  readonly type?: unknown;
  readonly title?: string;
  readonly description?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly anyOf?: readonly JsonSchema[];
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
}

interface Field {
  /** The property of the answer, or null if the field is the whole answer. */
  readonly name: string | null;
  readonly label: string;
  readonly isRequired: boolean;
  readonly kind: 'text' | 'number' | 'choice' | 'json';
  readonly choices: readonly unknown[];
}

export function AnswerForm({ question }: { readonly question: Question }): View {
  const { fleet, member, id, type, role, people } = question;
  const { isPending, problem, start } = useAction();
  const draft = openFormDraft(`answer ${fleet} ${member} ${id}`);
  const form = useDraftedForm(draft);
  const missingRole = useMissingRoleReason(role);
  const me = useSession().person.name;
  const refusal =
    people?.includes(me) === false
      ? `Only ${people.join(', ')} may answer. You are ${me}.`
      : missingRole;
  const send = async (body: { value: unknown } | { decline: string }): Promise<void> => {
    await post(
      `/fleets/{fleet}/questions/{member}/{id}/${role === 'approver' ? 'decide' : 'answer'}`,
      { fleet, member, id },
      body,
    );
    await draft.clear();
  };
  const answer = (read: () => unknown): void => {
    if (refusal !== '') {
      toast(refusal, 'idle');
    } else {
      void start(async () => {
        await send({ value: read() });
        toast('Answered');
      });
    }
  };
  const schema = (question.schema ?? {}) as JsonSchema;
  // These answers take one click.
  const buttons: Readonly<Record<string, boolean>> =
    type === BROADCAST
      ? { Acknowledge: true }
      : schema.type === 'boolean'
        ? { Yes: true, No: false }
        : {};
  const fields = Object.keys(buttons).length > 0 ? [] : listFields(schema);
  const submit = (event: Event): void => {
    event.preventDefault();
    const data = new FormData(event.target as HTMLFormElement);
    answer(() => readAnswer(fields, data));
  };
  const state = { 'aria-disabled': refusal !== '', 'aria-busy': isPending };
  return (
    <form ref={form} class="stack" onSubmit={submit}>
      {fields.map((field, i) => (
        <label class="field" key={i}>
          {escapeInvisible(field.label)}
          {renderInput(field, String(i))}
        </label>
      ))}
      {problem !== null && <Failure problem={problem} />}
      <div class="row">
        {Object.entries(buttons).map(([label, value]) => (
          <button
            type="button"
            class="button primary"
            {...state}
            onClick={() => answer(() => value)}
          >
            {label}
          </button>
        ))}
        {fields.length > 0 && (
          <button type="submit" class="button primary" {...state}>
            Answer
          </button>
        )}
        {type !== BROADCAST && (
          <span class="inbox-key" data-key="x">
            <Action
              label="Decline…"
              role={role}
              disabled={refusal !== '' && refusal}
              confirm={{
                title: 'Decline this request?',
                body: 'The sender gets your name and comment.',
                comment: 'optional',
                draft: `decline ${fleet} ${member} ${id}`,
              }}
              run={(comment) => send({ decline: comment })}
              done="Declined"
            />
          </span>
        )}
        {refusal !== '' && <span class="dim">{refusal}</span>}
      </div>
    </form>
  );
}

function listFields(schema: JsonSchema): Field[] {
  const properties = schema.type === 'object' ? Object.entries(schema.properties ?? {}) : [];
  if (properties.length === 0) return [toField(null, schema, true)];
  return properties.map(([name, property]) =>
    toField(name, property, schema.required?.includes(name) === true),
  );
}

function toField(name: string | null, schema: JsonSchema, isRequired: boolean): Field {
  const { type, title, description, ...constraints } = schema;
  const choices = listChoices(schema) ?? [];
  // A schema that allows anything, such as that of `Ask`, is answered with text.
  const isText =
    type === 'string' ||
    (type === undefined && Object.keys(constraints).every((key) => key === '$schema'));
  const kind =
    choices.length > 0
      ? 'choice'
      : isText
        ? 'text'
        : type === 'number' || type === 'integer'
          ? 'number'
          : 'json';
  const notes = [description, kind === 'json' && 'as JSON', !isRequired && 'optional'].filter(
    Boolean,
  );
  const label = `${title ?? name ?? 'Your answer'}${notes.length === 0 ? '' : ` (${notes.join(', ')})`}`;
  return { name, label, isRequired, kind, choices };
}

/** All values that the schema allows, or undefined if they cannot be listed. */
function listChoices(schema: JsonSchema): readonly unknown[] | undefined {
  if (schema.const !== undefined) return [schema.const];
  if (schema.enum !== undefined) return schema.enum;
  if (schema.type === 'boolean') return [true, false];
  const alternatives = schema.anyOf?.map(listChoices);
  return alternatives?.includes(undefined) === false ? alternatives.flat() : undefined;
}

function renderInput({ name, kind, choices, isRequired }: Field, inputName: string): View {
  if (kind === 'number') {
    return <input name={inputName} type="number" step="any" required={isRequired} />;
  }
  // A required text property may be empty, unless its schema says otherwise.
  const required = isRequired && (kind !== 'text' || name === null);
  if (kind !== 'choice') {
    return <textarea name={inputName} rows={name === null ? 3 : 2} required={required} />;
  }
  const word = (value: unknown): string =>
    typeof value === 'boolean'
      ? value
        ? 'Yes'
        : 'No'
      : typeof value === 'string'
        ? value
        : JSON.stringify(value);
  return (
    <select name={inputName} required={required}>
      <option value="">Choose…</option>
      {choices.map((value, i) => (
        <option value={i}>{escapeInvisible(word(value))}</option>
      ))}
    </select>
  );
}

function readAnswer(fields: readonly Field[], data: FormData): unknown {
  const given = fields
    .map((field, i) => ({ field, text: data.get(String(i)) as string }))
    .filter(({ field, text }) => field.isRequired || text !== '')
    .map(({ field, text }) => [field.name ?? '', readValue(field, text)] as const);
  return fields[0]!.name === null ? given[0]![1] : Object.fromEntries(given);
}

function readValue({ kind, choices, label }: Field, text: string): unknown {
  if (kind === 'text') return text;
  if (kind === 'number') return Number(text);
  if (kind === 'choice') return choices[Number(text)];
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new Error(`${label} is not valid JSON: ${(error as Error).message}`, { cause: error });
  }
}
