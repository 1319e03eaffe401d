/** The waiting messages as `skein review` shows them. */
import { type ApprovalRequest, waitingIn } from '../../../features/flow/approval-store.ts';
import { StorageError } from '../../../core/kernel/index.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/index.ts';
import type { Parsed } from '../../shared/flags.ts';
import { clean, plural, type Style } from '../../shared/terminal.ts';
import { homeWords, type Selection } from './selection.ts';

const PREVIEW_CHARS_MAX = 2000; // of each message that was not named

export interface Listing {
  /** Fields of the JSON document. */
  readonly fields: { readonly approvals: readonly unknown[]; readonly unreadable: readonly string[] };
  readonly lines: (style: Style) => readonly string[];
}

export function listApprovals({ flows, unreadable, named }: Selection, flags: Parsed): Outcome<Listing> {
  let requests: readonly ApprovalRequest[];
  try {
    requests = waitingIn(flows);
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    return refuse('missing', error.message, [], 'skein verify --all');
  }
  const command = (verb: string, id: string): string => ['skein', verb, id, ...homeWords(flags).map(shellWord)].join(' ');
  const approvals = requests.map((request) => ({
    ...request,
    requestedAt: new Date(request.requestedAt).toISOString(),
    approve: command('approve', request.id),
    reject: `${command('reject', request.id)} -m REASON`,
  }));
  const lines = (style: Style): string[] => [
    approvals.length === 0 ? 'no message waits for approval' : `${plural(approvals.length, 'message')} to review`,
    ...unreadable.map((problem) => style.paint('alarm', clean(problem))),
    ...approvals.flatMap(({ id, fleet, agents, reason, type, data, requestedAt, approve, reject }) => {
      const text = JSON.stringify(data, null, 2);
      const isCut = !named && text.length > PREVIEW_CHARS_MAX;
      const receivers =
        agents.length === 0 ? `an output of ${fleet}` : `for ${agents.map((agent) => `${fleet}/${agent}`).join(', ')}`;
      return [
        '',
        `${style.paint('strong', id)}  ${clean(`${type} ${receivers}`)}  ${style.paint('dim', requestedAt)}`,
        `  ${clean(reason)}`,
        ...(isCut ? text.slice(0, PREVIEW_CHARS_MAX) : text).split('\n').map((line) => `    ${spellOut(line)}`),
        ...(isCut ? [`  ${text.length - PREVIEW_CHARS_MAX} more characters: ${command('review', id)}`] : []),
        `  ${approve}`,
        `  ${reject}`,
      ];
    }),
  ];
  return { ok: true, value: { fields: { approvals, unreadable }, lines } };
}

/** Control and invisible characters are spelled out, so that the terminal shows everything that is being approved. */
export function spellOut(line: string): string {
  return line.replaceAll(/(?!\t)[\p{Cc}\p{Cf}\u2028\u2029]/gu, (char) => `\\u{${char.codePointAt(0)!.toString(16)}}`);
}
