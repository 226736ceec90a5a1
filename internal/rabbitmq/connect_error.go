package rabbitmq

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"syscall"

	amqp "github.com/rabbitmq/amqp091-go"
)

// ConnectError says in one line why there is no connection to the broker. It never contains the
// password.
type ConnectError struct {
	// Addr is host and port of the broker.
	Addr string
	// Reason gives the cause and, if known, the remedy.
	Reason string
	// Err is the cause; nil if Reason is complete.
	Err error
}

func (e *ConnectError) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("rabbitmq at %s: %s", e.Addr, e.Reason)
	}
	return fmt.Sprintf("rabbitmq at %s: %s: %v", e.Addr, e.Reason, e.Err)
}

func (e *ConnectError) Unwrap() error { return e.Err }

// connectErrors has the *ConnectError of each of several brokers.
type connectErrors []error

func (e connectErrors) Error() string {
	return strings.ReplaceAll(errors.Join(e...).Error(), "\n", "; ")
}

func (e connectErrors) Unwrap() []error { return e }

func address(uri amqp.URI) string { return net.JoinHostPort(uri.Host, strconv.Itoa(uri.Port)) }

// refusedTLS is the reason when the broker ends the connection right after the TLS handshake. In
// TLS 1.3 the client learns only then that its certificate was refused: from an alert or, if the
// reset overtakes the alert, from a failed read or write.
const refusedTLS = "the broker refused the TLS connection: it may want a client certificate"

// wasCut reports whether the other end closed the connection. reply is the error that amqp091-go
// makes of a failed read: it keeps only the text, or reports the next call as one on a closed
// connection.
func wasCut(err error, reply *amqp.Error) bool {
	if reply != nil {
		return reply == amqp.ErrClosed || reply.Reason == io.EOF.Error() || strings.Contains(reply.Reason, "reset by peer")
	}
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) ||
		errors.Is(err, net.ErrClosed) // amqp091-go's reader has closed the socket before the write
}

// connectError explains why connecting failed. dialled says that a TCP connection was open, secure
// that it used TLS.
func connectError(ctx context.Context, addr, user string, dialled, secure bool, err error) *ConnectError {
	e := &ConnectError{Addr: addr, Err: err}
	var (
		authority x509.UnknownAuthorityError
		host      x509.HostnameError
		invalid   x509.CertificateInvalidError
		verify    *tls.CertificateVerificationError
		record    tls.RecordHeaderError
		reply     *amqp.Error
	)
	errors.As(err, &reply)
	cut := wasCut(err, reply)
	switch {
	case ctx.Err() != nil && dialled:
		e.Reason, e.Err = "the broker accepted the connection but did not finish the handshake in time", context.Cause(ctx)
	case errors.As(err, &authority):
		e.Reason = "the broker's certificate is not signed by a known authority: name its CA"
	case errors.As(err, &host):
		e.Reason = "the broker's certificate is for another name"
	case errors.As(err, &invalid), errors.As(err, &verify):
		e.Reason = "the broker's certificate is not valid"
	case errors.As(err, &record):
		e.Reason = "the broker does not speak TLS on this port: use amqp:// or its TLS port"
	case !dialled:
		e.Reason = "no connection"
	case reply == nil && secure && cut:
		e.Reason = refusedTLS
	case reply == nil:
		e.Reason = "handshake failed"
	case reply == amqp.ErrCredentials:
		// amqp091-go returns this for any connection that ends during the login. The broker does
		// not say that the password is wrong.
		e.Reason, e.Err = fmt.Sprintf("the connection ended while user %q logged in: wrong user or password, no access from here, or it was cut", user), nil
	case reply.Code == amqp.AccessRefused:
		// The broker's own reason would only repeat this.
		e.Reason, e.Err = fmt.Sprintf("user %q was refused: wrong user or password, or no access from here", user), nil
	case reply == amqp.ErrVhost || reply.Code == amqp.NotAllowed:
		e.Reason = fmt.Sprintf("the virtual host is not open to user %q", user)
	case reply == amqp.ErrSASL:
		e.Reason = "the broker does not accept this way to log in"
	case strings.Contains(reply.Reason, "tls: "), secure && cut:
		e.Reason = refusedTLS
	case cut || reply.Code == amqp.FrameError:
		e.Reason = "the broker closed the connection during the handshake: is this the AMQP port, and TLS as the URL says?"
	default:
		e.Reason = "handshake failed"
	}
	return e
}
