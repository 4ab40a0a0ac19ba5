import { createMachine } from 'xstate';

/** A large chart: an insurance claim with nested phases, regions, and many transitions that cross borders. */

const step = (name: string, on: object, more = {}) => ({ entry: `record${name}`, on, ...more });
const call = (src: string, onDone: string, onError: string) => ({
  invoke: {
    src,
    onDone: { target: onDone, actions: 'storeResult' },
    onError: { target: onError, actions: 'logError' },
  },
});

/** A region that orders an opinion, and reminds its author. */
const opinion = (who: string) => ({
  initial: 'ordering',
  states: {
    ordering: call(`order${who}`, 'waiting', '#claim.stuck.technical'),
    waiting: { after: { 604800000: 'reminded' }, on: { [`${who}.answered`]: 'reading' } },
    reminded: {
      entry: 'sendReminder',
      after: { 259200000: '#claim.stuck.overdue' },
      on: { [`${who}.answered`]: 'reading' },
    },
    reading: step('Opinion', {
      [`${who}.accepted`]: 'ready',
      [`${who}.questioned`]: { target: 'waiting', actions: 'sendQuestions' },
      [`${who}.alarmed`]: { guard: 'looksLikeFraud', target: '#claim.fraud.screening' },
    }),
    ready: { type: 'final' },
  },
});

const transfer = (kind: string, next: string) => ({
  initial: 'preparing',
  onDone: next,
  states: {
    preparing: { always: [{ guard: 'isNothingDue', target: 'booked' }, 'sending'] },
    sending: call(`send${kind}`, 'pending', 'backingOff'),
    backingOff: {
      after: { 60000: [{ guard: 'mayRetry', target: 'sending' }, { target: '#claim.stuck.technical' }] },
    },
    pending: { on: { SETTLED: 'booked', BOUNCED: '#claim.intake.bankDetails' } },
    booked: { type: 'final' },
  },
});

export const insurance = createMachine({
  id: 'claim',
  initial: 'intake',
  on: { WITHDRAW: '.closed.withdrawn', NOTE: { actions: 'addNote' } },
  states: {
    intake: {
      description: 'The customer reports the damage.',
      initial: 'draft',
      states: {
        draft: step(
          'Draft',
          { EDIT: { actions: 'saveDraft' }, SUBMIT: 'checkingPolicy' },
          { after: { 2592000000: '#claim.closed.expired' } },
        ),
        checkingPolicy: call('checkPolicy', 'documents', '#claim.stuck.technical'),
        documents: step('Documents', {
          UPLOAD: 'scanning',
          SKIP: { guard: 'isSmall', target: 'bankDetails' },
        }),
        scanning: call('scanForViruses', 'bankDetails', 'documents'),
        bankDetails: step('Bank', {
          CONFIRM: [{ guard: 'isSmall', target: '#claim.decision.automatic' }, '#claim.assessment'],
        }),
      },
    },
    assessment: {
      type: 'parallel',
      onDone: 'decision',
      states: { damage: opinion('surveyor'), injury: opinion('doctor'), liability: opinion('lawyer') },
    },
    fraud: {
      initial: 'screening',
      states: {
        screening: call('scoreRisk', 'investigating', '#claim.stuck.technical'),
        investigating: step('Investigation', { CLEAR: '#claim.assessment', SUSPECT: 'interview' }),
        interview: step('Interview', { CLEAR: '#claim.decision.clerk', REPORT: 'reported' }),
        reported: { after: { 86400000: '#claim.closed.rejected' } },
      },
    },
    decision: {
      initial: 'clerk',
      on: { REJECT: { target: 'appeal.possible', actions: 'sendRejection' } },
      states: {
        automatic: { always: [{ guard: 'isCovered', target: '#claim.payment' }, 'clerk'] },
        clerk: step('Clerk', {
          APPROVE: [{ guard: 'isLarge', target: 'manager' }, 'offered'],
          ASK: '#claim.intake.documents',
        }),
        manager: step('Manager', { APPROVE: 'offered', RETURN: 'clerk' }),
        offered: step('Offer', { ACCEPT: '#claim.payment', DISPUTE: '#claim.appeal.review' }),
      },
    },
    appeal: {
      initial: 'possible',
      states: {
        possible: { after: { 2592000000: '#claim.closed.rejected' }, on: { APPEAL: 'review' } },
        review: step('Review', { UPHOLD: 'mediation', OVERTURN: '#claim.decision.manager' }),
        mediation: step('Mediation', { AGREE: '#claim.payment.balance', FAIL: 'court' }),
        court: step('Court', { WIN: '#claim.closed.rejected', LOSE: '#claim.payment' }),
      },
    },
    payment: {
      initial: 'advance',
      states: { advance: transfer('Advance', 'balance'), balance: transfer('Balance', '#claim.closed.paid') },
    },
    stuck: {
      initial: 'technical',
      states: {
        technical: step('Incident', { RESTART: '#claim.intake.checkingPolicy', ESCALATE: 'escalated' }),
        overdue: step('Delay', { DECIDE: '#claim.decision.clerk', ESCALATE: 'escalated' }),
        escalated: step('Escalation', { DECIDE: '#claim.decision.manager' }),
      },
    },
    closed: {
      initial: 'paid',
      states: {
        paid: { on: { REOPEN: '#claim.assessment' }, after: { 31536000000: 'archived' } },
        rejected: { after: { 31536000000: 'archived' } },
        withdrawn: { after: { 31536000000: 'archived' } },
        expired: { after: { 31536000000: 'archived' } },
        archived: { type: 'final' },
      },
    },
  },
} as never);
