/** The Mesh section of the console, which lists the members of running fleets. */
import { type Area, Empty, endpoint, Load, PageHeader, useAllPages, type View } from '../../ui.ts';
import { Members } from './mesh-members.tsx';
import './mesh.css';

/** How often the list of fleets is reloaded. */
const FLEETS_POLL_MS = 5000;

export const MESH: Area = { views: { '/mesh': MeshView } };

function MeshView(): View {
  const list = useAllPages(endpoint('/fleets', { limit: 500 }), FLEETS_POLL_MS);
  const fleets =
    list.data?.items
      .filter(({ kind, state }) => kind !== 'flow' && state !== 'stopped')
      .map(({ name }) => name) ?? [];
  const emptyState = (
    <Empty title="No mesh is running" command="skein up">
      The members of a running fleet appear here.
    </Empty>
  );
  return (
    <>
      <PageHeader title="Mesh" lede="Agents and processes that can act at one target time." />
      <Load of={list}>{() => (fleets.length > 0 ? <Members fleets={fleets} /> : emptyState)}</Load>
    </>
  );
}
