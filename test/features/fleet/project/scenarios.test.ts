// The topics are those of the samples of Temporal, Restate, DBOS and Vercel Workflow.
import { describe } from 'vitest';
import { connectFleet } from '../../../../src/entry/fleet.ts';
import { embeddedPlace } from '../places.ts';
import { newHome } from '../running-fleets.ts';
import { ownFleetScenarios } from '../scenarios/own-fleet.ts';
import { sharedFleetScenarios } from '../scenarios/shared-fleet.ts';

describe('application scenarios on an embedded fleet', () => {
  describe('with one shared fleet', () =>
    sharedFleetScenarios(async (definition) => {
      const app = await definition.open({ home: newHome() });
      return [app, await connectFleet({ home: app.home })];
    }));
  describe('with a separate fleet each', () => ownFleetScenarios(embeddedPlace));
});
