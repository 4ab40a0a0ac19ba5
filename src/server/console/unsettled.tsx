import { useEffect, useState } from 'preact/hooks';
import { messageOf } from '../../core/util/index.ts';
import { dismiss, retry, type Unsettled, unsettled } from './changes.ts';
import { localTimeText } from './clock.ts';
import { ChangeButton } from './parts.tsx';

/** The changes whose outcome is unknown, on every screen. */
export function UnsettledChanges() {
  const [changes, setChanges] = useState(unsettled.value);
  useEffect(() => {
    const subscription = unsettled.subscribe(setChanges);
    return () => subscription.unsubscribe();
  }, []);
  return changes.length === 0 ? null : (
    <ul class="unsettled">
      {changes.map((change) => (
        <Offer key={change.id} change={change} />
      ))}
    </ul>
  );
}

function Offer({ change }: { readonly change: Unsettled }) {
  const [{ isBusy = false, problem }, setState] = useState<{ isBusy?: boolean; problem?: string }>({});
  const repeat = () => {
    setState({ isBusy: true });
    retry(change).catch((error) => setState({ problem: messageOf(error) }));
  };
  return (
    <li class="problem" role="alert">
      <div class="grow">
        <b>{change.title}</b> <i>at {localTimeText(change.sentMs)}</i>
        <p>The change may have been applied: {change.reason}. A retry applies it at most once.</p>
        {problem === undefined ? null : <p class="wrong">The retry has failed: {problem}</p>}
        {change.body === undefined || change.body === '{}' ? null : (
          <details>
            <summary>Request</summary>
            <pre>{change.body}</pre>
          </details>
        )}
      </div>
      <ChangeButton class="main" disabled={isBusy} onClick={repeat}>
        Retry this request
      </ChangeButton>
      <ChangeButton onClick={() => dismiss(change)}>Dismiss</ChangeButton>
    </li>
  );
}
