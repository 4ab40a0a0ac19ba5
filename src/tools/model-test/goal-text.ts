import type { Condition, GoalId, Topic } from '../paths/edge-goals.ts';

/** A goal in words, such as `unpaid pay, then a wait for the cancelled timer "expire"`. */
export function describeGoal([topic, condition]: GoalId): string {
  return condition[0] === 'any'
    ? describeTopic(topic)
    : `${describeTopic(topic)}, ${describeCondition(condition)}`;
}

function describeTopic(topic: Topic): string {
  switch (topic[0]) {
    case 'transition':
      return topic[2] === null ? topic[1] : `${topic[1]} from ${topic[2]}`;
    case 'ignored':
      return `${topic[1]} ignored in ${topic[2]}`;
    case 'guard':
      return `${topic[1]} with its guard ${topic[2]}`;
    default:
      return topic.join(' ');
  }
}

function describeCondition(condition: Condition): string {
  switch (condition[0]) {
    case 'could change':
      return `while it could change ${condition[1]}`;
    case 'showing':
      return `then a message that shows ${condition[1]}`;
    case 'example':
      return `with example ${condition[1] + 1}`;
    case 'then ignored':
      return `then the ignored event ${condition[1]}`;
    case 'starts':
      return `then a wait for the new timer "${condition[1]}"`;
    case 'cancels':
      return `then a wait for the cancelled timer "${condition[1]}"`;
    case 'restarts':
      return `then a wait for the cancelled timer "${condition[1]}" after its next start`;
    case 'late':
      return `then a late ${condition[2]} of ${condition[1]}`;
    case 'late in the next call':
      return `then a late ${condition[2]} of ${condition[1]} during its next call`;
    case 'another input':
      return `then a call of ${condition[1]} with another ${condition[2] || 'input'}`;
    default:
      return condition.join(' ');
  }
}
