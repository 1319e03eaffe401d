/**
 * Builds what a round sends to the coding agent besides its message: the images of the ticket, and
 * the logs of failed CI jobs.
 */
import type { AgentContext } from '../../features/fleet/engine/index.ts';
import { type CommitCheck, logExcerpt } from '../../features/runs/forges/index.ts';
import type { Attachment, CodingRequest } from '../coding/contract.ts';
import { failureText, logCharsMax } from './agent-text.ts';
import { imageUrls } from './images.ts';
import type { Observation } from './observation.ts';
import type { RoundAction } from './rules.ts';
import { type Service, serviceStep } from './service.ts';
import type { TicketState } from './ticket-state.ts';

/** The logs of one round share this many characters. They are stored in its message. */
const LOGS_CHARS_MAX = 400_000;
const LOG_CHARS_MAX = 40_000;
const LOG_CHARS_MIN = 1000;

/** Where an image is linked: on a ticket with this id, or on a pull request with this number. */
export type ImageSource = readonly [owner: string | number, url: string];

/**
 * The ticket's images so far, followed by those of the texts that this round gives to the agent.
 */
export function withNewImages(
  ticket: string,
  state: TicketState,
  { handles, remarks = [] }: RoundAction,
): Attachment[] {
  const texts = [
    ...(handles.description === undefined ? [] : [{ ...handles.description, place: 'ticket' }]),
    ...remarks,
  ];
  const added = texts.flatMap(({ text, place }) =>
    imageUrls(text).map((url): Attachment => {
      const source: ImageSource = [place === 'pull' ? state.pull!.number : ticket, url];
      return {
        name: url
          .replace(/[?#].*/s, '')
          .split('/')
          .at(-1)!,
        source: JSON.stringify(source),
      };
    }),
  );
  return [
    ...new Map(
      [...(state.images ?? []), ...added].map((image) => [JSON.stringify(image), image]),
    ).values(),
  ];
}

/** Reads the logs of the failed checks, and returns the message and the files that report them. */
export async function reportFailures(
  { forge }: Service,
  ctx: Pick<AgentContext, 'step'>,
  { pull }: Observation,
  failed: readonly CommitCheck[],
): Promise<{ reply: NonNullable<CodingRequest['reply']>; files: Attachment[] }> {
  const share = Math.max(
    LOG_CHARS_MIN,
    Math.min(LOG_CHARS_MAX, Math.floor(LOGS_CHARS_MAX / failed.length)),
  );
  const excerpts: { readonly inline: string; readonly attached: string }[] = [];
  for (const { name } of failed) {
    const read = await serviceStep(ctx, 'read log', async () => {
      const log = (await forge!.log(pull!.head, name)) ?? '';
      return {
        inline: logExcerpt(log, logCharsMax(failed.length)),
        attached: logExcerpt(log, share),
      };
    });
    excerpts.push(
      read instanceof Error
        ? { inline: '', attached: `The log could not be read: ${read.message}` }
        : read,
    );
  }
  const sections = failed.map(
    ({ name, summary }, i) => `=== ${name}\n${summary.slice(0, share)}\n${excerpts[i]!.attached}\n`,
  );
  const text = failureText(
    failed,
    excerpts.map(({ inline }) => inline),
  );
  return {
    reply: { text, by: 'CI' },
    files: [{ name: 'failed-ci-jobs.log', text: sections.join('\n') }],
  };
}
