/** Reads the flags of `skein send` that are options of the message. */
import { parseJson } from '../../../core/kernel/parse-json.ts';
import { errorMessage } from '../../../core/kernel/index.ts';
import {
  acceptSendOptions,
  type DeliveryOptions,
  type SendOptions,
} from '../../../features/fleet/engine/client/send-options.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Pair } from '../../shared/flag-types.ts';
import type { Parsed } from '../../shared/flags.ts';

export function sendOptions(flags: Parsed): SendOptions {
  const pairs = flags
    .values<Pair>('attribute')
    .map(([name, text]) => [name, parseAttributeValue(text)] as const);
  const options = {
    id: flags.text('id') ?? undefined,
    key: flags.text('key') ?? undefined,
    attributes: pairs.length === 0 ? undefined : Object.fromEntries(pairs),
    delayMs: flags.number('delay') ?? undefined,
    at: flags.number('at') ?? undefined,
    ttl: flags.number('ttl') ?? undefined,
    priority: flags.number('priority') ?? undefined,
  } satisfies Record<keyof DeliveryOptions | 'id' | 'key', unknown>;
  try {
    acceptSendOptions(options, false);
  } catch (error) {
    throw new ProblemError({ kind: 'usage', what: errorMessage(error), next: 'skein help send' });
  }
  return options;
}

function parseAttributeValue(text: string): string | number | boolean {
  if (text === 'true' || text === 'false') return text === 'true';
  // Convert to a number only if no digit is lost, so that 007 and a 20-digit order number stay
  // text.
  if (Number.isFinite(Number(text)) && String(Number(text)) === text) return Number(text);
  return text.startsWith('"') ? (parseJson(text, text) as string) : text;
}
