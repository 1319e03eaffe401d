// Bundled in place of the page's views/index.ts: every component, on the routes of frame.test.ts.
import * as ui from '../../../src/surfaces/console/page/ui.ts';

const { link, path } = ui;
const MARKUP = '<img src=x onerror=alert(1)>';

function List({ query }) {
  const items = ui.usePaged(ui.withQuery('/items', { q: query.q }), { pace: 'live', limit: 3 });
  const remove = (item) => (comment) => ui.post('/items/{id}', { id: item.id }, { comment });
  const columns = [
    { title: 'Item', cell: (item) => item.id },
    { title: 'Text', kind: 'wide', cell: () => MARKUP },
    { title: 'State', cell: () => <ui.Badge tone="review">held</ui.Badge> },
    {
      title: 'Created',
      kind: 'optional',
      cell: () => <ui.Time at={Date.now() - 2.5 * 86_400_000} />,
    },
    {
      title: '',
      cell: (item) => (
        <ui.Action
          label="Remove…"
          role="approver"
          kind="danger"
          run={remove(item)}
          done="Removed"
          confirm={{
            title: `Remove ${item.id}?`,
            body: 'It cannot be restored.',
            comment: 'optional',
          }}
        />
      ),
    },
  ];
  return (
    <>
      <ui.PageHeader title="Items" lede="A list that changes." />
      <div class="row">
        <ui.Search label="Search items" />
        <ui.Select label="State" param="state" options={[['', 'All'], 'held']} />
      </div>
      <ui.Table
        label="Items"
        paged={items}
        columns={columns}
        rowKey={(item) => item.id}
        href={(item) => link(path`/inbox/${item.id}`)}
        empty={
          <ui.Empty title="No items" command="skein run">
            Nothing matches.
          </ui.Empty>
        }
      />
    </>
  );
}

function Item({ params, query }) {
  const live = [1, 2, 3, 4, 5, 6, 7].map((limit) => ui.useLive(`/items?limit=${limit}`));
  if (query.tab === 'broken') throw new Error('the planted fault');
  const tones = ['ok', 'busy', 'review', 'bad', 'idle'];
  const nodes = [...tones, 'alone'].map((id, i) => ({
    id,
    label: id,
    lines: [MARKUP],
    tone: tones[i],
    href: ui.linkHere({ node: id }),
  }));
  const edges = [
    'ok busy',
    'ok review',
    'busy bad',
    'review bad',
    'bad idle',
    'bad busy',
    'idle idle',
    'ok missing',
  ].map((pair) => {
    const [from, to] = pair.split(' ');
    return { from, to, label: 'Ticket', strong: pair === 'ok busy' };
  });
  const lanes = tones.map((tone, i) => ({
    label: tone,
    depth: i % 2,
    bars: [{ from: i * 900, to: i * 1000 + 800, tone, label: tone }],
  }));
  const value = {
    text: `${MARKUP}\u202e`,
    long: 'x'.repeat(1_000_000),
    list: Array.from({ length: 100_000 }, (_, i) => i),
    nested: { ok: true },
  };
  const aside = (
    <>
      <h2>Input</h2>
      <ui.Facts of={{ Id: params.id, Owner: 'support/triage' }} />
      <ui.Json value={value} />
      <ui.Code text="exit 1" />
    </>
  );
  const stats = [
    { label: 'Spent', value: ui.formatDollars(1.86), note: 'of $5.00', share: 0.37 },
    { label: 'Failed', value: 2, tone: 'bad' },
  ];
  return (
    <>
      <ui.PageHeader
        title={params.id}
        trail={[['Items', link('/inbox')]]}
        status={<ui.Badge tone="busy">running</ui.Badge>}
      >
        <ui.Action
          label="Retry"
          role="operator"
          kind="primary"
          run={() => ui.post('/items/missing', {})}
        />
      </ui.PageHeader>
      <ui.Stats items={stats} />
      <ui.Tabs
        tabs={[
          { id: 'graph', label: 'Graph', count: 6 },
          { id: 'broken', label: 'Broken' },
        ]}
      />
      <ui.Split label="Details" aside={aside}>
        <ui.Panel title="Agents">
          <ui.Graph label="Agents" width={130} nodes={nodes} edges={edges} current={query.node} />
        </ui.Panel>
        <ui.Timeline label="Steps" lanes={lanes} />
        <div class="row">
          {live.map((one) => (
            <ui.Load of={one}>{({ items }) => <span class="first">{items[0].id}</span>}</ui.Load>
          ))}
        </div>
      </ui.Split>
    </>
  );
}

export const GALLERY = {
  views: { '/inbox': List, '/inbox/:id': Item, '/runs': () => <ui.PageHeader title="Runs" /> },
  counts: { inbox: () => ui.useData('/items', 5000).data?.items.length },
};
