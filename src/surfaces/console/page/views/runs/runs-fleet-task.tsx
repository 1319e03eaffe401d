/**
 * The page of a task of a fleet's coding agent: its conversation and its latest change, on
 * whichever machine the task runs.
 */
import {
  Action,
  Empty,
  endpoint,
  Facts,
  link,
  Load,
  Markdown,
  Notice,
  PageHeader,
  path,
  post,
  type Schema,
  useLive,
  type View,
  type ViewProps,
  escapeInvisible,
} from '../../ui.ts';
import { Diff } from '../review/review-diff.tsx';
import { Conversation, goToTaskDiff, SentNotice } from '../review/review-reply.tsx';
import { type Reviewed, ApprovalSummary } from './runs-actions.tsx';
import { evidenceList, EvidenceSummary, Objection } from './runs-evidence.tsx';
import {
  formatCost,
  pullRequestLink,
  ReviewReasons,
  taskHref,
  ticketLink,
  stateTone,
} from './runs-labels.tsx';
import { stateBadge } from './runs-places.tsx';
import { Workspace } from './runs-workspace.tsx';

type Name = Schema<'FleetTaskName'>;

const ROUTE = '/fleets/{fleet}/coding-agents/{agent}/tasks/{task}';

/**
 * In the URL, `sent` is the id of a reply or approval that was just sent, whose progress the page
 * shows. In the response, `correlation` identifies the timeline of the task's latest call, and
 * `local` names its run if that is in this server's repository.
 */
export function FleetTaskView({ params: name, query: { sent } }: ViewProps<keyof Name>): View {
  const found = useLive(endpoint(ROUTE, name));
  const { title = name.task, correlation, local } = found.data ?? {};
  return (
    <>
      <PageHeader
        title={escapeInvisible(title)}
        trail={[['Runs', link('/runs')]]}
        status={found.data && stateBadge(found.data)}
        lede={
          <>
            Task <code>{escapeInvisible(name.task)}</code> of {name.fleet}/{name.agent}
          </>
        }
      >
        {correlation != null && (
          <a class="button" href={link(path`/fleets/${name.fleet}/messages/${correlation}`)}>
            Timeline
          </a>
        )}
        {local != null && (
          <a class="button" href={taskHref(local, { tab: 'transcript' })}>
            Attempts and transcript
          </a>
        )}
      </PageHeader>
      {sent !== undefined && <SentNotice fleet={name.fleet} id={sent} />}
      <Load of={found}>{(task) => drawTask(name, task)}</Load>
    </>
  );
}

/**
 * The body of the page. `change` is the commit of the latest change, and `standing` says what shows
 * that the work is complete.
 */
function drawTask(name: Name, task: Schema<'FleetTask'>): View {
  const { state, message, needsReview, change, text, branch, ticket, pullRequest } = task;
  const lines = [...(state === 'held' ? [] : [task.standing]), ...task.evidence].filter(Boolean);
  const facts = {
    Links: ticket && (
      <div class="row">
        {ticketLink(ticket)}
        {pullRequestLink(pullRequest)}
      </div>
    ),
    Branch: branch && <code>{escapeInvisible(branch)}</code>,
    'Earlier work': task.label === null && evidenceList(lines),
    Cost: formatCost(task.cost),
  };
  const diff = change !== null && (
    <Diff
      key={`${change} ${state}`}
      task={name}
      files={endpoint(`${ROUTE}/changes/{change}/files`, {
        ...name,
        change,
        heldFirst: state === 'held',
      })}
      diffOf={(query) => endpoint(`${ROUTE}/changes/{change}/diff`, { ...name, change, ...query })}
      actions={(shown) =>
        state === 'held' && (
          <Approve name={name} shown={shown} reasons={needsReview} evidence={task} />
        )
      }
    />
  );
  const working = state === 'working' && (
    <Empty title="The task is in progress">
      Its diff appears here when the agent has finished.
    </Empty>
  );
  return (
    <>
      <EvidenceSummary
        {...task}
        standing={state === 'held' ? '' : task.standing}
        lines={task.evidence}
      />
      {task.objection.length > 0 && <Objection sections={task.objection} />}
      <Workspace change={working || diff ? [working, diff] : <Empty title="No diff" />}>
        <Conversation
          task={name}
          instructions={text || task.title}
          messages={task.messages}
          isAsked={state === 'needs-input'}
          mayReply
        >
          {state === 'held' ? (
            <Notice tone="review">
              <b>A person must review this change</b>
              <ReviewReasons reasons={needsReview} />
            </Notice>
          ) : (
            state !== 'needs-input' &&
            message !== '' && (
              <Notice tone={stateTone(state)}>
                <Markdown text={message} />
              </Notice>
            )
          )}
        </Conversation>
      </Workspace>
      <Facts of={facts} />
    </>
  );
}

function Approve({ name, ...reviewed }: Reviewed & { readonly name: Name }): View {
  const approve = async (): Promise<void> =>
    goToTaskDiff(
      name,
      (await post(`${ROUTE}/approve`, name, { change: reviewed.shown.change })).id,
    );
  const confirm = {
    title: `Approve ${escapeInvisible(name.task)}?`,
    body: <ApprovalSummary {...reviewed} />,
  };
  return (
    <Action
      label="Approve…"
      role="approver"
      kind="primary"
      confirm={confirm}
      run={approve}
      done="The approval was sent"
    />
  );
}
