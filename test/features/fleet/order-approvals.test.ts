import { orderApprovalTests } from './order-approvals.ts';
import { embeddedPlace } from './places.ts';

orderApprovalTests(embeddedPlace);
