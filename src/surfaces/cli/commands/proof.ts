/** `skein proof`: exports the history of one message for an auditor, or checks such an export. */
import { SkeinError } from '../../../core/kernel/index.ts';
import { checkMessageProof } from '../../../features/fleet/inspect/proof-check.ts';
import { proveHistory } from '../../../operations/history.ts';
import { failure } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { iso } from '../../shared/summary.ts';
import type { ExitCode, Reply, Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { operateOnHistory } from '../deployment.ts';
import { textOf } from './verify-output.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const [id, file] = [flags.words[0], flags.text('check')];
  if ((id === undefined) === (file === null))
    throw failure('usage', 'skein proof takes either the id of a message or --check FILE', 'skein help proof');
  const sender = flags.text('sender');
  if (sender !== null && (file === null || flags.text('keys') === null))
    throw failure('usage', '--sender requires --check and --keys', 'skein help proof');
  if (id === undefined) return check((await textOf(surface, file))!, await textOf(surface, flags.text('keys')), sender);
  const proof = await operateOnHistory(flags, surface, { reach: 'fleet', subject: id, withoutRuns: true }, (deployment) =>
    proveHistory(deployment, flags.text('fleet'), id),
  ).catch((error: unknown) => {
    throw error instanceof SkeinError ? failure('missing', error.message, 'skein help proof') : error;
  });
  surface.stdout.write(`${JSON.stringify(proof, null, 2)}\n`);
  for (const detail of proof.missing) surface.stderr.write(`not proved: ${clean(detail)}\n`);
  return proof.missing.length === 0 ? 0 : 1;
}

function check(proof: string, keys: string | null, sender: string | null): Reply {
  const verdict = checkMessageProof(proof, keys);
  const sent = verdict.sound ? verdict.sent.filter(({ agent }) => sender === null || agent === sender) : [];
  const lacksSender = sender !== null && sent.length === 0;
  const text: Reply['text'] = (style) => {
    if (!verdict.sound) return [style.paint('alarm', `the proof does not hold: ${clean(verdict.finding)}`)];
    if (lacksSender) return [style.paint('alarm', `the proof holds, but shows nothing that ${clean(sender)} sent`)];
    return [
      ...(sender === null ? verdict.facts : []).map(
        ({ time, kind, key, value }) =>
          `${iso(time)}  ${clean(`${kind}  ${key === null ? '' : `${key}  `}${JSON.stringify(value)}`)}`,
      ),
      ...sent.flatMap(({ time, agent, id, type, data, signedBy }) => [
        `${iso(time)}  ${clean(`${agent} ${type === null ? 'replied to' : `sent ${type}`} ${id}  ${JSON.stringify(data)}`)}`,
        style.paint('dim', `  its host signed with ${clean(signedBy)}`),
      ]),
      style.paint('strong', 'the proof holds'),
      ...verdict.signedBy.map((key) => `signed by ${clean(key)}`),
      ...(keys === null
        ? ["these keys come from the proof itself: pass --keys with the fleet's public keys to know who signed it"]
        : []),
    ];
  };
  return {
    document: { schema: 'skein.proof-check.v1', ...verdict, ...(verdict.sound && { sent }), keysTrusted: keys !== null },
    text,
    exit: verdict.sound && !lacksSender ? 0 : 1,
  };
}
