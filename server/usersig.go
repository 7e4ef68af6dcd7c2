package server

import (
	"errors"
	"fmt"
	"net/url"

	"tally/identity"
)

// validateUserSig returns an error if the UserSig settings are incomplete or the key is unusable.
func (c *Config) validateUserSig() error {
	if (c.UserSigKeyFile == "") != (c.SDKAppID == 0) {
		return errors.New("usersig-key-file and sdkappid belong together; set both or neither")
	}
	if c.UserSigKeyFile != "" && len(c.UserSigAdmins) == 0 {
		return errors.New("usersig-admins is empty, so no UserSig would be accepted; name at least one user")
	}
	_, err := c.authenticateOriginal()
	return err
}

// authenticateOriginal returns the function that authenticates clients of the API
// compatible with Tencent Cloud Chat by their UserSig, or nil if that is not configured.
func (c *Config) authenticateOriginal() (func(url.Values) (identity.Principal, error), error) {
	if c.UserSigKeyFile == "" {
		return nil, nil
	}
	key, err := identity.ReadSecret(c.UserSigKeyFile)
	if err != nil {
		return nil, fmt.Errorf("UserSig key: %w", err)
	}
	verifier, err := identity.NewUserSigVerifier(identity.UserSigConfig{Key: key, AppID: c.SDKAppID, Admins: c.UserSigAdmins, Now: c.Clock})
	if err != nil {
		return nil, err
	}
	return verifier.Authenticate, nil
}
