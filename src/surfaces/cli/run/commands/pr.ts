/** `skein pr`: title and body of a pull request from the run's own records; opens it through `gh` where that is installed. */
import { pullRequestText } from '../../../../features/run/delivery/pull-request-text.ts';
import { chosenRun } from '../../../../operations/run-names.ts';
import { failure, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import type { Reply, Surface } from '../../../shared/surface.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<Reply> {
  const fleet = unwrap(await surface.openFleet(surface.cwd));
  const run = unwrap(await chosenRun(fleet, flags.words[0]));
  const { view } = unwrap(await fleet.read(run));
  if (view.run.landed === 0) {
    const what = `run ${run} has no landed changes to put in a pull request`;
    throw failure('refused', what, `skein runs open ${run}`);
  }
  const text = pullRequestText(view);
  const [remote, base] = [flags.text('remote'), flags.text('base')];
  const result = unwrap(
    flags.on('print')
      ? { ok: true as const, value: { published: false as const, why: '--print', commands: [] } }
      : await fleet.publish(run, text, { ...(remote === null ? {} : { remote }), ...(base === null ? {} : { base }) }),
  );
  const document = { schema: 'skein.pull-request.v1', run, ...text, ...result };
  return {
    document,
    text: (style) =>
      result.published
        ? [result.updated === true ? `updated ${result.url}` : result.url]
        : [
            style.paint('strong', text.title),
            '',
            text.body.trimEnd(),
            ...(flags.on('print')
              ? []
              : ['', style.paint('dim', `no pull request was opened: ${result.why}`), ...result.commands]),
          ],
  };
}
