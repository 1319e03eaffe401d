/** Tells in a few lines what a verified proof shows. It uses only the proved facts. */
import { plural } from '../../../core/kernel/plural.ts';
import { truncateWithLength } from '../../../core/kernel/truncate.ts';
import { recordText } from '../../../core/structures/plain-names.ts';
import { getField, type Json } from '../../../core/kernel/index.ts';
import { referencedBlob } from '../../../core/protocol/stored-payload.ts';
import type { ProvedFact } from '../../../features/fleet/inspect/proof-check.ts';
import { CALLBACK_STEP } from '../../../features/fleet/engine/client/callbacks.ts';
import {
  parseStepKey,
  SharedValuesByItem,
  type StepEntry,
} from '../../../features/fleet/engine/storage/payloads.ts';
import { iso } from '../../shared/iso-time.ts';
import { clean } from '../../shared/terminal.ts';

const VALUE_CHARS = 120;

type Fields = Readonly<Record<string, Json | undefined>>;

export function summarizeFacts(facts: readonly ProvedFact[]): string[] {
  // A message has one record for each agent and partition that it reaches.
  const seen = new Set<string>();
  const isNew = (id: string): boolean => !seen.has(id) && seen.add(id).has(id);
  const sharedValues = new SharedValuesByItem();
  const lines = facts.flatMap((fact) => {
    const { kind, key, value } = fact;
    const isStep = kind === 'step' && key !== null && value !== null;
    const whole = isStep
      ? (sharedValues.restoreReadably(
          ...parseStepKey(key),
          value as unknown as StepEntry,
        ) as unknown as Json)
      : value;
    const text = describeFact({ ...fact, value: whole }, isNew);
    return text === null ? [] : [`${iso(fact.time)}  ${clean(recordText(text))}`];
  });
  const unreadable = facts.filter(
    ({ key, value }) => key === null && typeof value === 'string',
  ).length;
  return unreadable === 0
    ? lines
    : [...lines, `${plural(unreadable, 'ledger entry', 'ledger entries')} erased or encrypted`];
}

function describeFact(
  { kind, key, value }: ProvedFact,
  isNew: (id: string) => boolean,
): string | null {
  if (value === null || key?.startsWith('skein-memory/') === true) return null;
  const fields = Object(
    kind === 'payload' && typeof value === 'string' ? JSON.parse(value) : value,
  ) as Fields;
  const text = (field: string, of: unknown = fields): string => String(getField(of, field));
  if (kind === 'payload') {
    const line = `${key!.split('/')[0]} received ${text('type')} ${show(fields['data'])}`;
    return isNew(`message ${key}`) ? line : null;
  }
  if (kind === 'output') {
    return `output ${text('type', fields['message'])} ${show(getField(fields['message'], 'data'))}`;
  }
  if (kind === 'result') {
    return isNew(`result ${key} ${JSON.stringify(fields['error'])}`)
      ? `result of ${key!.split('/')[1]}: ${showEnding(fields)}`
      : null;
  }
  if (kind === 'step') {
    if (
      fields['is'] !== 'ended' ||
      fields['name'] === CALLBACK_STEP ||
      !['step', 'signal'].includes(text('kind'))
    ) {
      return null;
    }
    const ending =
      text('kind') === 'signal' && fields['value'] === undefined
        ? 'timed out'
        : showEnding(fields, text('kind') === 'step');
    return `${key!.split('/')[0]} ${text('kind')} ${text('name')}: ${ending}`;
  }
  return kind === 'decision' && fields['agent'] !== 'skein-memory'
    ? describeDecision(fields, text)
    : null;
}

function describeDecision(
  body: Fields,
  text: (field: string, of?: unknown) => string,
): string | null {
  const by = typeof body['by'] === 'string' ? ` by ${body['by']}` : '';
  const spent =
    body['usage'] === undefined
      ? ''
      : `, and spent ${text('tokens', body['usage'])} tokens and ${text('usd', body['usage'])} USD`;
  if ('requested' in body) return `${text('agent')} waited for an approval: ${text('requested')}`;
  if ('approval_id' in body) {
    return `${body['decision'] === 'approve' ? 'approved' : 'rejected'}${by}${body['comment'] ? `: ${text('comment')}` : ''}`;
  }
  if ('said' in body) return `${text('agent')} completed${spent}`;
  if ('gave_up' in body) return `${text('agent')} failed for good${spent}: ${text('detail')}`;
  if ('failed' in body) return `an attempt of ${text('agent')} failed: ${text('detail')}`;
  if ('resumed' in body) return `${text('agent')} resumed its dead letter`;
  if ('sent_by' in body) return `sent by ${text('sent_by')}`;
  return 'cancelled' in body ? `cancelled${by}` : null;
}

/** The result of a step is stored as JSON text (`isText`). */
function showEnding({ value, error }: Fields, isText = false): string {
  if (error !== undefined) return `failed with ${show(getField(error, 'message'))}`;
  return isText && typeof value === 'string' ? truncateWithLength(value, VALUE_CHARS) : show(value);
}

function show(value: unknown): string {
  const blob = referencedBlob(value);
  return blob === null
    ? truncateWithLength(JSON.stringify(value ?? null), VALUE_CHARS)
    : `(${blob.bytes} bytes, in the blob ${blob.sha256.slice(0, 12)})`;
}
