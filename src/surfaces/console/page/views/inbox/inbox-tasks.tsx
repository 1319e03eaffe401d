/**
 * The inbox's cards for tasks that have failed, and for finished changes that nobody has landed.
 */
import { escapeInvisible, plural, type Schema, type View } from '../../ui.ts';
import { Card, withShortcut } from './inbox-items.tsx';
import { ResumeStoppedRun } from '../runs/runs-continue.tsx';
import { labelBadge, uncheckedList } from '../runs/runs-evidence.tsx';
import { DismissTask } from '../runs/runs-finish.tsx';
import { Land } from '../runs/runs-land.tsx';
import { taskHref } from '../runs/runs-labels.tsx';

export function TaskCard({
  kind,
  item,
}: {
  readonly kind: 'failed' | 'ready';
  readonly item: Schema<'WaitingTask'>;
}): View {
  const { run, task, title, agent, detail, filesTotal, since } = item;
  const isReady = kind === 'ready';
  const actions = [
    withShortcut('x', <DismissTask run={run} task={task} />),
    withShortcut('r', <ResumeStoppedRun run={run} />),
    isReady && <Land run={run} task={task} isReady={false} />,
    withShortcut(
      'a',
      <a class="button primary" href={taskHref({ run, task })}>
        {isReady ? 'Review and land' : 'Open the task'}
      </a>,
    ),
  ];
  const about = (
    <span>
      {isReady
        ? `${plural(filesTotal, 'file')} changed by ${agent}, on skein/${run}`
        : `In run ${run}`}
    </span>
  );
  return (
    <Card
      label={isReady ? 'Ready' : 'Not done'}
      tone={isReady ? 'ok' : 'bad'}
      title={escapeInvisible(title)}
      {...{ about, since, actions }}
    >
      {isReady ? (
        <div class="said">
          {labelBadge(item)}
          {uncheckedList(item.unchecked)}
        </div>
      ) : (
        <p class="inbox-text">{escapeInvisible(detail)}</p>
      )}
    </Card>
  );
}
